// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"sort"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// Beyond so many reads, or so many attempts whose reads were outdated, a snapshot is cheaper.
	checkedReadsMax, outdatedMax = 64, 4
	// A read of a range does not queue for a lock, so it asks again after this time.
	lockPause = 250 * time.Millisecond
	// A snapshot needs every partition, so it gets one short attempt, and a full one after each
	// pause.
	snapshotAttempt, snapshotPause = 2 * time.Second, 5 * time.Second
	// Each page takes one of the 32 range guards of a commit, so pages are large.
	guardedPageRows = 10000
)

var (
	errRerun = fail(ErrLost, "SNAPSHOT_TOO_OLD",
		"the transaction must run again; return this error")
	errEnded = fail(ErrInvalid, "ENDED", "the transaction's function has returned")
)

// Scope limits a Transact. All fields are optional.
type Scope struct {
	Prefix string      // The function reads only these keys.
	Lock   *Hold       // The commit runs under this lock.
	Leader *Leadership // The commit fails with ErrLost once this leader is deposed.
}

// plan is what the attempts of one transaction share.
type plan struct {
	client   *Client
	ctx      context.Context
	scope    Scope
	fences   []Option
	outdated int
	cause    error
	turns    turns

	wantsSnapshot, snapshotDenied bool
	snapshotAfter                 time.Time // None is tried before this.

	unconfirmed int      // These attempts have failed their check without meeting a lock.
	ahead       []string // The last unconfirmed attempt has read these keys.
	began       time.Time
}

func (p *plan) isLate() bool { return time.Since(p.began) >= p.client.timeout() }

type write struct {
	value    []byte // Nil is a deletion.
	expire   Step
	keepsTTL bool
	adds     bool // The write is an increment, which has only an addend.
	addend   int64
}

// Tx is one attempt of Transact, for one goroutine. Its reads see one moment, and its own writes.
// A write after the function has returned panics.
//
// Each read is guarded by the versions of the earlier ones. Where that does not work, the function
// goes on in a snapshot that agrees with those reads.
type Tx struct {
	*plan
	snapshot string
	checks   int
	ended    atomic.Bool
	guards   []Step
	ranges   map[[3]string]bool // These are among the guards.
	values   map[string][]byte
	writes   map[string]write
	err      error // A failed read or sum prevents the commit, even if it is ignored.

	scans       []Step // A turn also covers the rows beyond their limits.
	hasFallback bool   // A snapshot can still keep its reads from becoming outdated.

	ignoresLocks  bool // Some reads have not been checked against locks.
	hasMetLock    bool
	isUnconfirmed bool

	committed Commit
}

// Transact runs a function and commits its writes, and repeats that on a conflict.
func (c *Client) Transact(ctx context.Context, scope Scope, function func(*Tx) error) error {
	_, err := c.TransactDetailed(ctx, scope, function)
	return err
}

// TransactDetailed is Transact, and also returns the commit's timestamp and partitions.
func (c *Client) TransactDetailed(ctx context.Context, scope Scope,
	function func(*Tx) error) (Commit, error) {
	p := &plan{client: c, ctx: ctx, scope: scope}
	if scope.Leader != nil {
		p.fences = append(p.fences, WithLeader(scope.Leader))
	}
	if scope.Lock != nil {
		p.fences = append(p.fences, WithLock(scope.Lock))
	}
	began := time.Now()
	p.began = began
	p.turns.line.function = reflect.ValueOf(function).Pointer()
	p.turns.end = began.Add(c.timeout())
	for {
		tx := &Tx{plan: p, ranges: map[[3]string]bool{}, values: map[string][]byte{},
			writes: map[string]write{}}
		done, err := tx.attempt(function)
		if done || err != nil && !hasCode(err, errRerun.Code) {
			return tx.committed, err
		}
		if !tx.isConflict() {
			continue
		}
		p.turns.conflicts++
		tx.noteUses()
		isLast := !time.Now().Before(p.turns.end)
		e := tx.explain(isLast)
		if isLast {
			return Commit{}, e
		}
		p.cause = e
		c.warn(began, e.Code, e.Text)
	}
}

// Outdated reads are no conflict while a snapshot can still mend that.
func (tx *Tx) isConflict() bool {
	if tx.isUnconfirmed {
		return tx.hasMetLock || tx.unconfirmed > 1
	}
	return !tx.hasFallback || tx.err == nil
}

func (tx *Tx) attempt(function func(*Tx) error) (bool, error) {
	defer tx.endTurn()
	if tx.turns.conflicts > 0 {
		if tx.takeTurn(); tx.turns.name == "" {
			pause(tx.ctx, shorter(backoff(tx.turns.conflicts-1), time.Until(tx.turns.end)))
		}
	}
	hasFallback := !tx.wantsSnapshot
	err := tx.run(function)
	if tx.err == nil && (err != nil || len(tx.writes) == 0) {
		err = first(tx.confirm(), err)
	}
	if err != nil {
		tx.hasFallback = hasFallback && tx.turns.name == ""
		return false, err
	}
	done, err := tx.commit()
	if done {
		tx.noteCommit()
	}
	return done, err
}

// A snapshot or a page may show half of a lock holder's work, which a commit would notice. So the
// guards are checked right after the first listing, and at the end of an attempt without a commit.
// The first failure only repeats the function, which then reads all its keys with one request
// unless it lists. Later ones, and those after a lock, are conflicts, so that a turn stops the
// writers. A reader of busy keys may get no turn, so in the end it is enough to meet no lock.
func (tx *Tx) confirm() error {
	if !tx.ignoresLocks {
		return nil
	}
	tx.ignoresLocks, tx.hasMetLock = false, false
	answer, err := tx.ask(nil)
	if errors.Is(err, ErrInvalid) { // The reads exceed the limits of a command.
		return nil
	} else if err != nil || answer.Held {
		return err
	}
	if !tx.hasMetLock {
		if tx.unconfirmed >= outdatedMax || tx.unconfirmed > 0 && tx.isLate() {
			return nil
		}
		tx.unconfirmed++
	}
	if len(tx.scans) == 0 {
		tx.ahead, tx.wantsSnapshot, tx.outdated = nil, false, 0
		for _, guard := range tx.guards {
			tx.ahead = append(tx.ahead, guard[1].(string))
		}
	}
	tx.isUnconfirmed = true
	return errRerun
}

func (tx *Tx) run(function func(*Tx) error) error {
	defer func() {
		tx.ended.Store(true)
		tx.client.closeSnapshot(tx.snapshot)
	}()
	tx.turns.began = time.Now()
	err := function(tx)
	tx.turns.took = time.Since(tx.turns.began)
	return first(tx.err, err)
}

// KeepTTL covers a whole commit, so the other keys lose their TTLs by a deletion.
func (tx *Tx) commit() (bool, error) {
	if len(tx.writes) == 0 && tx.scope.Leader == nil {
		return true, nil
	}
	txn, options, keeps := Txn{Guards: tx.guards}, tx.fences, false
	for _, w := range tx.writes {
		keeps = keeps || w.keepsTTL
	}
	for key, w := range tx.writes {
		if w.adds {
			txn.Then = append(txn.Then, StepIncr(key, w.addend))
			continue
		}
		if w.value == nil || keeps && !w.keepsTTL {
			txn.Then = append(txn.Then, StepDelete(key))
		}
		if w.value != nil {
			txn.Then = append(txn.Then, StepPut(key, w.value))
		}
		if w.expire != nil {
			txn.Then = append(txn.Then, w.expire)
		}
	}
	if keeps {
		options = append([]Option{KeepTTL()}, options...)
	}
	r := txnRequest
	r.write, r.lane = true, tx.lane()
	if tx.turns.name != "" { // The gateway ends the turn after this commit.
		r.headers, tx.turns.name = params{"Kv-Turn": tx.turns.name}, ""
	}
	answer, err := tx.client.txn(tx.ctx, r, txn, options)
	if answer.Held && len(tx.writes) > 0 {
		tx.committed = answer.Commit
	}
	return answer.Held, err
}

// Get reads a key, and returns nil if it does not exist.
func (tx *Tx) Get(key string) ([]byte, error) {
	values, err := tx.MGet([]string{key})
	if err != nil {
		return nil, err
	}
	return values[0], nil
}

// MGet reads several keys with one request.
func (tx *Tx) MGet(keys []string) ([][]byte, error) {
	if err := tx.reading(func() error { return tx.read(keys) }); err != nil {
		return nil, err
	}
	values := make([][]byte, len(keys))
	for i, key := range keys {
		if w := tx.writes[key]; w.adds {
			values[i] = decimal(tx.sum(key, tx.values[key], w.addend))
		} else if value := tx.values[key]; value != nil {
			values[i] = clone(value)
		}
	}
	if tx.err != nil {
		return nil, tx.err
	}
	return values, nil
}

// List reads a range within the transaction's prefix. A key that it changed has no version.
func (tx *Tx) List(keys Range) ([]Entry, error) {
	if keys.Prefix == "" {
		keys.Prefix = tx.scope.Prefix
	}
	keys.Start, keys.End = keys.bounds()
	var entries []Entry
	err := tx.reading(func() (err error) {
		entries, err = tx.scan(keys)
		return err
	})
	if err != nil {
		return nil, err
	}
	stored := map[string]bool{}
	for _, entry := range entries {
		stored[entry.Key] = true
	}
	for key, w := range tx.writes {
		isNew := w.value != nil || w.adds && !stored[key]
		if isNew && keys.Start <= key && (key < keys.End || keys.End == "") {
			entry := Entry{Key: key}
			if !keys.KeysOnly && !w.adds {
				entry.Value = clone(w.value)
			}
			entries = append(entries, entry)
		}
	}
	sort.Slice(entries, func(i, j int) bool {
		return (entries[i].Key < entries[j].Key) != keys.Reverse
	})
	entries = entries[:shorter(len(entries), keys.limit())]
	for i, entry := range entries {
		if w := tx.writes[entry.Key]; w.adds {
			entries[i] = Entry{Key: entry.Key}
			if !keys.KeysOnly {
				entries[i].Value = decimal(tx.sum(entry.Key, entry.Value, w.addend))
			}
		}
	}
	if tx.err != nil {
		return nil, tx.err
	}
	return entries, nil
}

// Put writes a key at the commit, without a TTL or lease.
func (tx *Tx) Put(key string, value []byte) { tx.write(key, write{value: clone(value)}) }

// PutTTL writes a key at the commit, with this TTL.
func (tx *Tx) PutTTL(key string, value []byte, ttl time.Duration) {
	tx.write(key, write{value: clone(value), expire: StepExpire(key, ttl)})
}

// PutKeepTTL writes a key at the commit, and keeps its TTL or lease.
func (tx *Tx) PutKeepTTL(key string, value []byte) {
	earlier, written := tx.writes[key]
	keeps := earlier.keepsTTL || earlier.adds || !written
	tx.write(key, write{value: clone(value), expire: earlier.expire, keepsTTL: keeps})
}

// Incr adds to a number at the commit. This causes no conflict, unless the key is also read.
// Transact fails with ErrConflict if the value is no number, or the sum overflows.
func (tx *Tx) Incr(key string, by int64) {
	w, written := tx.writes[key]
	if written && !w.adds {
		w.value = decimal(tx.sum(key, w.value, by))
	} else {
		w = write{adds: true, addend: tx.sum(key, decimal(w.addend), by)}
	}
	tx.write(key, w)
}

func decimal(number int64) []byte { return strconv.AppendInt(nil, number, 10) }

// sum adds as the store does, which takes only a number's shortest form. A failure sets tx.err.
func (tx *Tx) sum(key string, value []byte, by int64) int64 {
	if value == nil {
		return by
	}
	var code, why string
	switch number, err := strconv.ParseInt(string(value), 10, 64); {
	case err != nil || string(decimal(number)) != string(value):
		code, why = "NOT_A_NUMBER", "the value is not a decimal 64-bit integer"
	case (number+by < number) != (by < 0):
		code, why = "OVERFLOW", "the sum does not fit in 64 bits"
	default:
		return number + by
	}
	text := fmt.Sprintf("incr of %q failed: %s; nothing was written", key, why)
	tx.err = first(tx.err, fail(ErrConflict, code, text))
	return 0
}

// Delete deletes a key at the commit.
func (tx *Tx) Delete(key string) { tx.write(key, write{}) }

// clone never returns nil.
func clone(value []byte) []byte { return append([]byte{}, value...) }

func (tx *Tx) write(key string, w write) {
	if tx.ended.Load() {
		panic(errEnded)
	}
	tx.writes[key] = w
	if !w.adds {
		tx.values[key] = w.value
	}
}

func (tx *Tx) reading(read func() error) error {
	if tx.ended.Load() {
		return errEnded
	}
	if tx.err == nil && tx.snapshot == "" && (tx.wantsSnapshot || tx.checks >= checkedReadsMax) {
		tx.err = tx.open(false)
	}
	if tx.err == nil {
		tx.err = read()
	}
	return tx.err
}

func (tx *Tx) send(r request, result any) error {
	r.lane, r.cause = tx.lane(), tx.cause
	_, err := tx.client.send(tx.ctx, r, result)
	return err
}

// open leaves tx.snapshot empty if the attempt must go on without one.
func (tx *Tx) open(insists bool) error {
	r := Range{Prefix: tx.scope.Prefix, KeysOnly: true}.pageRequest(1, "new")
	if !insists {
		if tx.snapshotDenied || !time.Now().After(tx.snapshotAfter) {
			return nil
		}
		r.timeout = time.Nanosecond
		if tx.snapshotAfter.IsZero() {
			r.patience = snapshotAttempt
		}
	}
	var p page
	switch err := tx.send(r, &p); {
	case errors.Is(err, ErrDenied):
		tx.snapshotDenied = true
		return nil
	case errors.Is(err, ErrUnavailable) && !insists:
		tx.snapshotAfter = time.Now().Add(snapshotPause)
		return nil
	case err != nil:
		return err
	}
	tx.snapshot, tx.wantsSnapshot = p.Snapshot, true
	// A check of the present would miss a key that exists only in the snapshot.
	for _, guard := range tx.guards {
		if holds, err := tx.holdsInSnapshot(guard); err != nil || !holds {
			return first(err, errRerun)
		}
	}
	return nil
}

func (tx *Tx) holdsInSnapshot(guard Step) (bool, error) {
	if guard[0] == "version" {
		entries, err := tx.readSnapshot([]string{guard[1].(string)})
		if err != nil || entries[0] == nil {
			return guard[2] == "", err
		}
		return guard[2] == entries[0].Version, nil
	}
	var p page
	keys := Range{Start: guard[1].(string), End: guard[2].(string), KeysOnly: true}
	err := tx.send(keys.pageRequest(guardedPageRows+len(tx.writes)+1, tx.snapshot), &p)
	return p.Next == "" && p.Digest == guard[3], err
}

func (tx *Tx) requireInside(key string) error {
	if strings.HasPrefix(key, tx.scope.Prefix) {
		return nil
	}
	return fail(ErrInvalid, "INVALID", fmt.Sprintf("%q is outside the transaction's prefix", key))
}

func (tx *Tx) read(wanted []string) (err error) {
	var keys []string
	for _, key := range wanted {
		if _, known := tx.values[key]; !known {
			keys = append(keys, key)
			err = first(err, tx.requireInside(key))
		}
	}
	if err != nil || keys == nil {
		return err
	}
	if len(tx.guards) == 0 {
		keys = tx.withKeysAhead(keys)
	}
	tx.beforeRead(keys...)
	read := tx.check
	if tx.snapshot != "" {
		read = tx.readSnapshot
	}
	entries, err := read(keys)
	tx.ignoresLocks = tx.ignoresLocks || tx.snapshot != ""
	for i, entry := range entries {
		if entry == nil {
			entry = &Entry{}
		}
		tx.guards = append(tx.guards, GuardVersion(keys[i], entry.Version))
		tx.values[keys[i]] = entry.Value
	}
	return err
}

// withKeysAhead leaves out those that the function has written, whose values are its own.
func (tx *Tx) withKeysAhead(keys []string) []string {
	has := map[string]bool{}
	for i := 0; i < len(keys) && len(tx.ahead) > 0; i++ {
		has[keys[i]] = true
	}
	for _, key := range tx.ahead {
		if _, known := tx.values[key]; !known && !has[key] {
			keys, has[key] = append(keys, key), true
		}
	}
	return keys
}

func (tx *Tx) readSnapshot(keys []string) (entries []*Entry, err error) {
	r := request{method: "GET", query: params{"snapshot": tx.snapshot}, lane: tx.lane()}
	for _, r.key = range keys {
		entry, err := tx.client.onKey(tx.ctx, r, nil)
		if err != nil {
			return nil, err
		}
		entries = append(entries, entry)
	}
	return entries, nil
}

// check reads at a moment at which all earlier reads hold, which may be that of a new snapshot.
func (tx *Tx) check(keys []string) ([]*Entry, error) {
	tx.checks++
	answer, err := tx.ask(keys)
	var e *Error
	if errors.As(err, &e) && e.Kind != ErrUnavailable && !metLock(e) && e.Code != "LOCK_LOST" &&
		!tx.snapshotDenied {
		// Only a snapshot can serve a read beyond the limits of a command.
		if err := tx.open(true); err != nil {
			return nil, err
		} else if tx.snapshot != "" {
			return tx.readSnapshot(keys)
		}
	}
	if err != nil {
		return nil, err
	} else if answer.Held {
		tx.ignoresLocks = false
		return answer.entries(), nil
	}
	tx.outdated++
	if tx.outdated >= outdatedMax {
		tx.wantsSnapshot = true
	}
	return nil, errRerun
}

// ask waits for locks.
func (tx *Tx) ask(keys []string) (answer txnAnswer, err error) {
	r, fields := txnRequest, Txn{Guards: tx.guards, Then: readingSteps(keys)}.fields()
	if tx.scope.Lock != nil {
		fields["lock_token"] = tx.scope.Lock.Token
	}
	r.yieldsToLocks, r.makeBody = true, fields.text
	for ; ; pause(tx.ctx, lockPause) {
		var e *Error
		err = tx.send(r, &answer)
		if !errors.As(err, &e) || !metLock(e) || e.Code == "ABORTED" || tx.isLate() {
			return answer, err
		}
		tx.hasMetLock, tx.cause = true, e
		tx.client.warn(tx.began, e.Code, e.Text)
	}
}

// scan leaves out the keys that the transaction has put or deleted.
func (tx *Tx) scan(keys Range) (entries []Entry, err error) {
	if err := tx.requireInside(keys.Prefix); err != nil {
		return nil, err
	} else if keys.Limit < 0 {
		return nil, fail(ErrInvalid, "INVALID", "Limit must not be negative")
	} else if tx.scope.Lock != nil {
		return nil, fail(ErrInvalid, "INVALID",
			"tx.List cannot run under a lock, which covers no range; list the keys "+
				"beforehand and read them with tx.MGet, or leave out the lock")
	}
	from, to, isFirst := keys.Start, keys.End, len(tx.scans) == 0
	tx.beforeRead(from, to, strconv.FormatBool(keys.Reverse))
	replaced := 0
	for _, w := range tx.writes {
		if !w.adds {
			replaced++
		}
	}
	for more := keys.End == "" || keys.Start < keys.End; more && len(entries) < keys.limit(); {
		rows := shorter(keys.limit()-len(entries), guardedPageRows) + replaced
		var p page
		if err := tx.send(keys.pageRequest(rows, tx.snapshot), &p); err != nil {
			return nil, err
		}
		for _, entry := range p.entries {
			if w, written := tx.writes[entry.Key]; !written || w.adds {
				entries = append(entries, entry)
			}
		}
		tx.scans = append(tx.scans, Step{"range", from, to, p.Digest})
		low, high := keys.Start, keys.End
		edge, _ := url.PathUnescape(p.Next)
		more = edge != ""
		if more && keys.Reverse {
			low, keys.End = edge, edge
		} else if more {
			high, keys.Start = edge, edge
		}
		if covered := [3]string{low, high, p.Digest}; !tx.ranges[covered] {
			tx.ranges[covered] = true
			tx.guards = append(tx.guards, Step{"range", low, high, p.Digest})
		}
	}
	tx.ignoresLocks = tx.ignoresLocks || len(tx.scans) > 0
	// A single page in ascending order comes from a snapshot of its own.
	if tx.snapshot == "" && (len(tx.guards) > 1 || len(tx.guards) == 1 && keys.Reverse) {
		_, err = tx.check(nil)
	} else if isFirst {
		err = tx.confirm()
	}
	return entries, err
}
