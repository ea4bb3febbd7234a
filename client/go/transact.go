// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"context"
	"time"
)

// Scope limits a Transact. All fields are optional.
type Scope struct {
	Prefix string      // The function reads only these keys.
	Lock   *Hold       // The commit runs under this lock.
	Leader *Leadership // The commit fails with ErrLost once this leader is deposed.
}

// Tx is one attempt of Transact, for one goroutine. Its reads see a snapshot and its own writes.
type Tx struct {
	client           *Client
	ctx              context.Context
	prefix, snapshot string
	guards           map[string]Step
	writes           map[string][]byte // Nil is a deletion.
	err              error             // A failed read prevents the commit, even if it is ignored.
}

// Transact runs a function on a snapshot and commits its writes, and repeats that on a conflict.
func (c *Client) Transact(ctx context.Context, scope Scope, function func(*Tx) error) error {
	for began, tries := time.Now(), 0; ; tries++ {
		if done, err := c.transactOnce(ctx, scope, function); done || err != nil && !hasCode(err, "SNAPSHOT_TOO_OLD") {
			return err
		}
		if scope.Leader != nil {
			if result, err := c.Txn(ctx, Txn{Guards: []Step{scope.Leader.Guard}}); err != nil {
				return err
			} else if !result.Held {
				scope.Leader.Release()
				return &Error{Kind: ErrLost, Code: "DEPOSED", Text: "this client is no longer the leader; not executed"}
			}
		}
		if c.isLate(began) {
			return &Error{Kind: ErrConflict, Code: "CONFLICT", Text: "other clients kept changing what was read; not executed"}
		}
		pause(ctx, backoff(tries))
	}
}

func (c *Client) transactOnce(ctx context.Context, scope Scope, function func(*Tx) error) (bool, error) {
	tx := &Tx{c, ctx, scope.Prefix, "new", map[string]Step{}, map[string][]byte{}, nil}
	defer c.closeSnapshot(ctx, &tx.snapshot)
	err := function(tx)
	if err = first(tx.err, err); err != nil || len(tx.writes) == 0 && scope.Leader == nil {
		return err == nil, err
	}
	txn, options := Txn{}, []Option{}
	for _, guard := range tx.guards {
		txn.Guards = append(txn.Guards, guard)
	}
	for key, value := range tx.writes {
		if value == nil {
			txn.Then = append(txn.Then, Step{"delete", key})
		} else {
			txn.Then = append(txn.Then, Step{"put", key, value})
		}
	}
	if scope.Leader != nil {
		txn.Guards = append(txn.Guards, scope.Leader.Guard)
	}
	if scope.Lock != nil {
		options = append(options, WithLock(scope.Lock))
	}
	result, err := c.Txn(ctx, txn, options...)
	return result.Held, err
}

// Get reads a key, and returns nil if it does not exist.
func (tx *Tx) Get(key string) ([]byte, error) {
	if value, written := tx.writes[key]; written || tx.err != nil {
		return value, tx.err
	}
	if tx.snapshot == "new" {
		var p page
		if p, tx.err = tx.client.page(tx.ctx, "prefix", tx.prefix, "snapshot", "new", "limit", "1", "keys_only", "true"); tx.err != nil {
			return nil, tx.err
		}
		tx.snapshot = p.Snapshot
	}
	var entry *Entry
	if entry, tx.err = tx.client.Get(tx.ctx, key, Option{"snapshot", tx.snapshot}); entry == nil {
		entry = &Entry{}
	}
	tx.guards[key] = Step{"version", key, entry.Version}
	return entry.Value, tx.err
}

// Put writes a key at the commit.
func (tx *Tx) Put(key string, value []byte) { tx.writes[key] = append([]byte{}, value...) }

// Delete deletes a key at the commit.
func (tx *Tx) Delete(key string) { tx.writes[key] = nil }
