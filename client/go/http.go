// SPDX-License-Identifier: Apache-2.0

// Package kv is a client for the kv key-value store; see docs/clients/packages.md.
// Keys are strings of any bytes. A request goes to one gateway after the other, until its outcome is known.
package kv

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

const (
	repeatMax          = 12 * time.Hour // The gateways forget an idempotency key after 24 hours.
	pauseMin, pauseMax = 20 * time.Millisecond, time.Second
	idleConnectionsMax = 16
)

// A gateway refuses a larger body by closing the connection, which would leave the write in doubt.
var bodyBytesMax = map[string]int{"PUT": 1 << 20, "POST": 16 << 20}

// These failures are stored under the idempotency key, so they hold for every copy of a request.
var storedFailures = map[string]bool{"EXISTS": true, "MISMATCH": true, "NOT_FOUND": true, "NOT_A_NUMBER": true, "OVERFLOW": true}

var kinds = map[any]error{
	401: ErrDenied, 403: ErrDenied, 404: ErrConflict, 409: ErrConflict, 410: ErrLost, 412: ErrConflict, 500: ErrConflict,
	503: ErrUnavailable, 504: ErrInDoubt, "IN_PROGRESS": ErrInDoubt, "SESSION_ENDED": ErrLost, "NO_ROUTE": ErrInvalid,
}

// Config describes a client. Only Gateways is required.
type Config struct {
	Gateways       []string // URLs
	User, Password string
	TLS            *tls.Config
	Timeout        time.Duration // No repeat begins after this. Zero is no limit.
	AttemptTimeout time.Duration // A silent gateway is left after this. Zero is 7 s.
	OnRetry        func(error)   // This gets the error before each repeat.
}

// Client is a client of one cluster. Goroutines may share it.
type Client struct {
	config    Config
	transport *http.Transport
	current   atomic.Int32
}

// New returns a client, which connects when it is first used.
func New(config Config) (*Client, error) {
	valid := len(config.Gateways) > 0
	for _, gateway := range config.Gateways {
		u, err := url.Parse(gateway)
		valid = valid && err == nil && u.Host != "" && u.User == nil && (u.Scheme == "https" || u.Scheme == "http" && config.TLS == nil)
	}
	if !valid {
		return nil, errors.New("kv: a gateway is https://HOST:PORT, or without TLS http://HOST:PORT")
	}
	if config.AttemptTimeout == 0 {
		config.AttemptTimeout = 7 * time.Second
	}
	return &Client{config: config, transport: &http.Transport{
		TLSClientConfig: config.TLS, MaxIdleConnsPerHost: idleConnectionsMax, DisableCompression: true}}, nil
}

// Close closes the idle connections. Locks and leases must be released separately.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

// A write is repeated under one idempotency key, and a call only while it was not executed.
type request struct {
	method, path        string
	body                []byte
	headers             map[string]string // An empty value is not sent.
	write, call, stream bool
	once, endless       bool // These replace the Timeout of the client.
	patience            time.Duration
}

// An answer fails its Read when the gateway stays silent for the request's patience.
type answer struct {
	*http.Response
	body     []byte
	sent     time.Time // The successful attempt began then.
	gateway  int32
	patience time.Duration
	close    context.CancelFunc
}

func (a *answer) Read(p []byte) (int, error) {
	defer time.AfterFunc(a.patience, a.close).Stop()
	return a.Body.Read(p)
}

func (a *answer) failure() *Error {
	var fields struct{ Error, Text, Why data }
	if json.Unmarshal(a.body, &fields) != nil || fields.Error == nil || fields.Text == nil {
		e := &Error{Kind: ErrInvalid, Code: fmt.Sprint("HTTP_", a.StatusCode), Text: fmt.Sprintf("%.200s", a.body)}
		if a.StatusCode >= 500 { // A proxy may have forwarded the request first.
			e.Kind = ErrInDoubt
		}
		return e
	}
	kind := first(kinds[string(fields.Error)], kinds[a.StatusCode], ErrInvalid)
	return &Error{Kind: kind, Code: string(fields.Error), Text: strings.TrimSuffix(string(fields.Text)+": "+string(fields.Why), ": ")}
}

func first(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Client) leave(gateway int32) {
	c.current.CompareAndSwap(gateway, (gateway+1)%int32(len(c.config.Gateways)))
}

// attempt also returns how many connections got the request, because net/http may resend it.
func (c *Client) attempt(ctx context.Context, gateway int32, r request) (*answer, int32, error) {
	var copies atomic.Int32
	ctx, cancel := context.WithCancel(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { copies.Add(1) }}))
	a := &answer{sent: time.Now(), gateway: gateway, patience: r.patience, close: cancel}
	req, err := http.NewRequestWithContext(ctx, r.method, strings.TrimSuffix(c.config.Gateways[gateway], "/")+r.path, bytes.NewReader(r.body))
	if err == nil {
		for name, value := range r.headers {
			if value != "" {
				req.Header.Set(name, value)
			}
		}
		if c.config.User != "" {
			req.SetBasicAuth(c.config.User, c.config.Password)
		}
		timer := time.AfterFunc(r.patience, cancel)
		a.Response, err = c.transport.RoundTrip(req)
		timer.Stop()
	}
	if err == nil && r.stream && a.StatusCode == http.StatusOK {
		return a, copies.Load(), nil
	}
	defer cancel()
	if err == nil {
		a.body, err = io.ReadAll(a)
		a.Body.Close()
	}
	if err != nil && ctx.Err() != nil {
		err = errors.New("no answer in time")
	}
	return a, copies.Load(), err
}

// send decodes the answer's JSON into result, unless that is nil.
func (c *Client) send(ctx context.Context, r request, result any) (*answer, error) {
	if limit := bodyBytesMax[r.method]; len(r.body) > limit {
		return nil, &Error{Kind: ErrInvalid, Code: "TOO_LARGE", Text: fmt.Sprintf("the request exceeds %d bytes", limit)}
	}
	headers := map[string]string{"Content-Type": "application/json"}
	for name, value := range r.headers {
		headers[name] = value
	}
	if r.write {
		headers["Idempotency-Key"] = hex.EncodeToString(random(16))
	}
	if r.headers = headers; r.patience == 0 {
		r.patience = c.config.AttemptTimeout
	}
	began, inDoubt, untrusted := time.Now(), false, map[int32]bool{}
	for tries := 0; ; tries++ {
		gateway := c.current.Load()
		a, copies, err := c.attempt(ctx, gateway, r)
		if err == nil && a.StatusCode < 300 && result != nil {
			err = json.Unmarshal(a.body, result)
		}
		var e *Error
		switch {
		case err == nil && a.StatusCode < 300:
			return a, nil
		case err == nil:
			if e = a.failure(); a.StatusCode == 412 || storedFailures[e.Code] || a.Header.Get("Idempotent-Replayed") != "" {
				return nil, e
			}
			copies-- // The last copy has its answer.
		case ctx.Err() != nil:
			e = &Error{ErrUnavailable, "ABORTED", ctx.Err().Error(), ctx.Err()}
		case errors.As(err, &x509.UnknownAuthorityError{}) || errors.As(err, &x509.HostnameError{}) || errors.As(err, &x509.CertificateInvalidError{}):
			e, untrusted[gateway] = &Error{ErrUnavailable, "CERTIFICATE", err.Error(), err}, true
		default:
			e = &Error{ErrUnavailable, "NETWORK", c.config.Gateways[gateway] + ": " + err.Error(), err}
		}
		failed := e.Kind == ErrInDoubt || e.Kind == ErrUnavailable
		inDoubt = inDoubt || (r.write || r.call) && (copies > 0 || e.Kind == ErrInDoubt)
		if failed && ctx.Err() == nil {
			c.leave(gateway)
		}
		if inDoubt { // A refusal of this copy says nothing about an earlier one.
			e.Kind = ErrInDoubt
		} else if failed {
			e.Kind = ErrUnavailable
		}
		hopeless := r.once || inDoubt && r.call || len(untrusted) == len(c.config.Gateways) || e.Code == "ABORTED"
		if !failed && !(r.write && e.Code == "LOCKED") || hopeless || !r.endless && c.isLate(began) || r.write && time.Since(began) > repeatMax {
			return nil, e
		}
		if c.config.OnRetry != nil {
			c.config.OnRetry(e)
		}
		pause(ctx, shorter(backoff(tries), r.patience/2))
	}
}

func (c *Client) isLate(began time.Time) bool {
	return c.config.Timeout > 0 && time.Since(began) >= c.config.Timeout
}

func random(size int) []byte {
	b := make([]byte, size)
	if _, err := rand.Read(b); err != nil {
		panic(err)
	}
	return b
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func backoff(tries int) time.Duration {
	longest := time.Duration(math.Min(math.Ldexp(float64(pauseMin), tries), float64(pauseMax)))
	return longest/2 + longest/512*time.Duration(random(1)[0])
}

// pause ends early with the context, which the next request then reports.
func pause(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-ctx.Done()
}

// target takes the query as names and values, and leaves out the empty ones.
func target(path, key string, query ...string) string {
	values := url.Values{}
	for i := 0; i < len(query); i += 2 {
		if query[i+1] != "" {
			values.Set(query[i], query[i+1])
		}
	}
	return strings.ReplaceAll(strings.TrimSuffix(path+url.QueryEscape(key)+"?"+values.Encode(), "?"), "+", "%20")
}

// data is a key or a value in JSON: text, or any bytes in hex. Null leaves it nil.
type data []byte

func (d *data) UnmarshalJSON(text []byte) (err error) {
	var value struct{ Hex string }
	if text[0] == '"' {
		err = json.Unmarshal(text, &value.Hex)
		*d = append(data{}, value.Hex...)
	} else if err = json.Unmarshal(text, &value); err == nil && text[0] == '{' {
		*d, err = hex.DecodeString(value.Hex)
	}
	return err
}
