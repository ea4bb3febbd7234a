// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"context"
	"crypto/tls"
	"net"
	"net/http/httptrace"
	"time"
)

// attemptLock withdraws its request by a half-close, since the grant may already be on the way.
func (c *Client) attemptLock(ctx context.Context, gateway int32, r request) (*answer, error) {
	unanswered := make(chan net.Conn, 1) // An answered connection may serve another request.
	take := func() (conn net.Conn) {
		select {
		case conn = <-unanswered:
		default:
		}
		return conn
	}
	own, cancel := context.WithCancel(context.Background())
	own = httptrace.WithClientTrace(own, &httptrace.ClientTrace{
		GotConn: func(got httptrace.GotConnInfo) {
			take()
			unanswered <- got.Conn
			if ctx.Err() != nil { // The caller has left during the dial.
				got.Conn.Close()
				cancel()
			}
		},
		GotFirstResponseByte: func() { take() },
	})
	var a *answer
	var err error
	done := detach(func() {
		defer cancel()
		a, err = c.attempt(own, gateway, r)
	})
	if await(ctx, done, Forever) {
		return a, err
	}
	conn, left := take(), &answer{gateway: gateway}
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
		left.copies.Add(1)
	}
	c.work.start(func() {
		defer time.AfterFunc(cleanUpTime, cancel).Stop()
		<-done
		if conn != nil {
			conn.Close()
		}
		r.unlock(a.body)
	})
	return left, ctx.Err()
}
