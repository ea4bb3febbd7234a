// Driver runs the commands of harness.py with the Go package.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strconv"
	"sync"
	"time"

	kv "kv.example/kv.git/client/go"
)

type object = map[string]any

type command struct {
	At, Since                         float64
	Op, Key, Value, Prefix, By, After string
	Procedure                         string
	Lock, Lease, Leader               string
	IfVersion                         string `json:"if_version"`
	IfAbsent                          bool   `json:"if_absent"`
	KeepTTL                           bool   `json:"keep_ttl"`
	Stale, Shared, Ordered, Listing   bool
	TTL                               float64
	Wait                              *float64
	Keys                              []string
	Amounts                           []int
	Then, Guards, Otherwise           []kv.Step
	Start, End                        string
	Limit, Partition, ID              int
	Reverse, Previous                 bool
	KeysOnly                          bool `json:"keys_only"`
	SlowRows                          int  `json:"slow_rows"`
	Timeout, Cancel                   float64
	Lines                             []command
}

// A step takes named types like their underlying ones.
type (
	namedString string
	namedBytes  []byte
)

var (
	client  *kv.Client
	output  sync.Mutex
	holds   sync.Map
	leaders sync.Map
	names   = map[error]string{
		kv.ErrInDoubt: "InDoubt", kv.ErrResultsLost: "ResultsLost", kv.ErrGap: "Gap", kv.ErrUnavailable: "Unavailable",
		kv.ErrConflict: "Conflict", kv.ErrLost: "Lost", kv.ErrDenied: "Denied", kv.ErrInvalid: "Invalid",
	}
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func say(fields object) {
	output.Lock()
	defer output.Unlock()
	check(json.NewEncoder(os.Stdout).Encode(fields))
}

func raw(text string) string {
	var data []byte
	for _, r := range text {
		data = append(data, byte(r))
	}
	return string(data)
}

func text[T string | []byte](data T) string {
	var runes []rune
	for _, b := range []byte(data) {
		runes = append(runes, rune(b))
	}
	return string(runes)
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func failure(err error) object {
	var e *kv.Error
	if !errors.As(err, &e) {
		panic(err)
	}
	return object{"error": names[e.Kind], "code": e.Code, "not_executed": errors.Is(err, kv.ErrNotExecuted)}
}

func entry(e *kv.Entry) any {
	if e == nil {
		return nil
	}
	return object{"key": text(e.Key), "value": text(e.Value), "version": e.Version, "expires": !e.Expires.IsZero()}
}

func holdOf(token string) *kv.Hold {
	stored, _ := holds.Load(token)
	hold, _ := stored.(*kv.Hold)
	return hold
}

func leaderOf(token string) *kv.Leadership {
	stored, _ := leaders.Load(token)
	leader, _ := stored.(*kv.Leadership)
	return leader
}

func keep(hold *kv.Hold, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	holds.Store(hold.Token, hold)
	go func() {
		<-hold.Context().Done()
		say(object{"lost": hold.Token})
	}()
	return hold.Token, nil
}

func (c command) options() (options []kv.Option) {
	if c.TTL != 0 {
		options = append(options, kv.TTL(seconds(c.TTL)))
	}
	if c.Lock != "" {
		options = append(options, kv.WithLock(holdOf(c.Lock)))
	}
	if c.Lease != "" {
		options = append(options, kv.WithLease(holdOf(c.Lease)))
	}
	if c.Leader != "" {
		options = append(options, kv.WithLeader(leaderOf(c.Leader)))
	}
	if c.IfVersion != "" {
		options = append(options, kv.IfVersion(c.IfVersion))
	}
	if c.KeepTTL {
		options = append(options, kv.KeepTTL())
	}
	if c.IfAbsent {
		options = append(options, kv.IfAbsent())
	}
	if c.At != 0 {
		options = append(options, kv.At(moment(c.At)))
	}
	if c.Stale {
		options = append(options, kv.Stale())
	}
	return options
}

func moment(unix float64) time.Time { return time.UnixMicro(int64(unix*1e6 + 0.5)) }

func steps(all []kv.Step) []kv.Step {
	for n, step := range all {
		for i, word := range step {
			if word, ok := word.(string); ok && i < 2 {
				step[i] = namedString(raw(word))
			} else if ok {
				step[i] = namedBytes(raw(word))
			}
		}
		if own, has := step[len(step)-1].(object); has { // This also compiles with releases that lack With.
			var lifetime kv.Option
			if lease, isLease := own["lease"].(string); isLease {
				lifetime = kv.WithLease(holdOf(lease))
			} else {
				lifetime = kv.TTL(seconds(own["ttl"].(float64)))
			}
			all[n] = any(step[:len(step)-1]).(interface{ With(kv.Option) kv.Step }).With(lifetime)
		}
	}
	return all
}

func (c command) txn(ctx context.Context) (any, error) {
	result, err := client.Txn(ctx, kv.Txn{Guards: steps(c.Guards), Then: steps(c.Then), Else: steps(c.Otherwise)}, c.options()...)
	values, lost := result.Values()
	if errors.Is(lost, kv.ErrResultsLost) {
		return object{"held": result.Held, "values": "lost"}, err
	}
	return object{"held": result.Held, "values": texts(values...)}, err
}

func texts(values ...[]byte) []any {
	all := make([]any, len(values))
	for i, value := range values {
		if value != nil {
			all[i] = text(value)
		}
	}
	return all
}

func (c command) keys() kv.Range {
	return kv.Range{Prefix: raw(c.Prefix), Start: c.Start, End: c.End, Limit: c.Limit, Reverse: c.Reverse, KeysOnly: c.KeysOnly}
}

// The errors of reads are ignored here, because they must prevent the commit by themselves.
func (c command) runIn(tx *kv.Tx) any {
	switch {
	case c.Op == "get":
		value, _ := tx.Get(c.Key)
		return texts(value)[0]
	case c.Op == "mget":
		values, _ := tx.MGet(c.Keys)
		return texts(values...)
	case c.Op == "items":
		rows := []any{}
		entries, _ := tx.List(c.keys())
		for _, e := range entries {
			rows = append(rows, texts([]byte(e.Key), e.Value))
		}
		return rows
	case c.Op == "add":
		_ = c.add(tx)
	case c.Op == "incr": // Packages before 0.11 skip it.
		if adder, has := any(tx).(interface{ Incr(string, int64) }); has {
			by, _ := strconv.ParseInt(c.By, 10, 64)
			adder.Incr(c.Key, by)
		}
	case c.Op == "delete":
		tx.Delete(c.Key)
	case c.KeepTTL:
		tx.PutKeepTTL(c.Key, []byte(c.Value))
	case c.TTL != 0:
		tx.PutTTL(c.Key, []byte(c.Value), seconds(c.TTL))
	default:
		tx.Put(c.Key, []byte(c.Value))
	}
	return nil
}

// The driver must also compile with packages before 0.14.
func (c command) details(ctx context.Context) (any, error) {
	raise := func(tx *kv.Tx) error {
		for _, key := range c.Keys {
			command{Op: "incr", Key: key, By: "1"}.runIn(tx)
		}
		return nil
	}
	results := reflect.ValueOf(client).MethodByName("TransactDetailed").Call(
		[]reflect.Value{reflect.ValueOf(ctx), reflect.ValueOf(kv.Scope{}), reflect.ValueOf(raise)})
	if err, failed := results[1].Interface().(error); failed {
		return nil, err
	}
	later, err := client.Txn(ctx, kv.Txn{Then: []kv.Step{kv.StepIncr("details", 1)}})
	var both [][]any
	for _, each := range []reflect.Value{results[0], reflect.ValueOf(later)} {
		both = append(both, []any{each.FieldByName("Timestamp").Uint(), each.FieldByName("Partitions").Int()})
	}
	return both, err
}

func (c command) script(ctx context.Context) (any, error) {
	var last *kv.Tx
	runs := 0
	results := make([]any, len(c.Lines))
	err := client.Transact(ctx, kv.Scope{Prefix: c.Prefix, Lock: holdOf(c.Lock), Leader: leaderOf(c.Leader)}, func(tx *kv.Tx) error {
		last = tx
		runs++
		for i, line := range c.Lines {
			results[i] = line.runIn(tx)
		}
		if _, err := tx.MGet(nil); err == nil {
			say(object{"saw": results})
		}
		return nil
	})
	if err == nil {
		say(object{"runs": runs})
	}
	defer func() {
		if recover() == nil {
			panic("a put after the transaction was accepted")
		}
	}()
	defer last.Put("late", nil)
	return results, err
}

func (c command) execute() any {
	ctx := context.Background()
	if c.Timeout != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, seconds(c.Timeout))
		defer cancel()
	}
	if c.Cancel != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		time.AfterFunc(seconds(c.Cancel), cancel)
	}
	result, err := c.run(ctx)
	if err != nil {
		say(object{"text": err.Error()})
		return failure(err)
	}
	return result
}

func (c command) add(tx *kv.Tx) error {
	for i, key := range c.Keys {
		value, err := tx.Get(key)
		if err != nil {
			return err
		}
		if total, _ := strconv.Atoi(string(value)); total+c.Amounts[i] != 0 {
			tx.Put(key, []byte(fmt.Sprint(total+c.Amounts[i])))
		} else {
			tx.Delete(key)
		}
	}
	return nil
}

func report(event kv.Event, err error) bool {
	changes, details := [][]any{}, [][]any{}
	for _, c := range event.Changes {
		changes = append(changes, []any{c.Kind, text(c.Key), text(c.Value), text(c.End), c.Expired})
		details = append(details, []any{c.Version, entry(c.Previous)})
	}
	if err != nil {
		event.Kind = failure(err)["error"].(string)
	}
	say(object{"event": event.Kind, "token": event.Token, "changes": changes, "details": details})
	return true
}

func (c command) watch(ctx context.Context) func(func(kv.Event, error) bool) {
	w := kv.Watching{Prefix: raw(c.Prefix), After: c.After, Ordered: c.Ordered, Listing: c.Listing, Previous: c.Previous}
	if c.Since != 0 {
		w.Ordered = false // WatchSince must set it.
		return client.WatchSince(ctx, w, moment(c.Since))
	}
	return client.Watch(ctx, w)
}

func (c command) peek(ctx context.Context) (changes []any, err error) {
	c.watch(ctx)(func(event kv.Event, failed error) bool {
		if event.Type() == kv.EventReset {
			changes = nil
		}
		for _, change := range event.Changes {
			changes = append(changes, []any{text(change.Value), entry(change.Previous)})
		}
		err = failed
		return len(changes) < c.Limit
	})
	return changes, err
}

func (c command) run(ctx context.Context) (result any, err error) {
	switch c.Op {
	case "get":
		found, err := client.Get(ctx, raw(c.Key), c.options()...)
		return entry(found), err
	case "put":
		return client.Put(ctx, raw(c.Key), []byte(raw(c.Value)), c.options()...)
	case "delete":
		return client.Delete(ctx, raw(c.Key), c.options()...)
	case "incr":
		by, _ := strconv.ParseInt(c.By, 10, 64)
		if options := c.options(); len(options) > 0 {
			sum, err := client.IncrWith(ctx, raw(c.Key), by, options...)
			return fmt.Sprint(sum), err
		}
		sum, err := client.Incr(ctx, raw(c.Key), by)
		return fmt.Sprint(sum), err
	case "items":
		entries := []any{}
		list := client.List(ctx, c.keys())
		if c.At != 0 {
			list = client.ListAt(ctx, c.keys(), moment(c.At))
		}
		list(func(e kv.Entry, failed error) bool {
			entries, err = append(entries, entry(&e)), failed
			if len(entries) <= c.SlowRows {
				time.Sleep(time.Second)
			}
			return true
		})
		return entries, err
	case "txn":
		return c.txn(ctx)
	case "mget":
		entries := []any{}
		found, err := client.MGet(ctx, c.Keys, c.options()...)
		for _, e := range found {
			entries = append(entries, entry(e))
		}
		return entries, err
	case "mput":
		values := map[string][]byte{}
		for _, key := range c.Keys {
			values[key] = []byte(raw(c.Value))
		}
		return nil, client.MPut(ctx, values, c.options()...)
	case "create":
		return nil, client.Create(ctx, raw(c.Key), []byte(raw(c.Value)), c.Partition)
	case "move":
		return nil, client.Move(ctx, raw(c.Key), c.Partition)
	case "where":
		return client.Where(ctx, raw(c.Key))
	case "details":
		return c.details(ctx)
	case "script":
		return c.script(ctx)
	case "spawn":
		for _, line := range c.Lines {
			go func(line command) { say(object{"spawned": line.execute(), "id": line.ID}) }(line)
		}
	case "add":
		return nil, client.Transact(ctx, kv.Scope{Prefix: c.Prefix, Lock: holdOf(c.Lock), Leader: leaderOf(c.Leader)}, c.add)
	case "call":
		answer, err := client.Call(ctx, "{tag}", "procedure", []byte(raw(c.Value)), 0)
		return text(answer), err
	case "wait_call":
		answer, err := client.Call(ctx, c.Key, c.Procedure, nil, seconds(*c.Wait))
		return text(answer), err
	case "borrow": // The driver must also compile with packages before 0.11.
		method := reflect.ValueOf(client).MethodByName("CallBorrowing")
		borrowed := reflect.New(method.Type().In(4)).Elem()
		borrowed.FieldByName("Keys").Set(reflect.ValueOf(c.Keys[:2]))
		borrowed.FieldByName("ReadOnly").Set(reflect.ValueOf(c.Keys[2:]))
		results := method.Call([]reflect.Value{reflect.ValueOf(ctx), reflect.ValueOf("{teller}"),
			reflect.ValueOf(c.Procedure), reflect.ValueOf([]byte(c.Value)), borrowed})
		err, _ := results[1].Interface().(error)
		return text(results[0].Bytes()), err
	case "lock":
		wait := kv.Forever
		if c.Wait != nil {
			wait = seconds(*c.Wait)
		}
		return keep(client.Lock(ctx, kv.Locking{Keys: c.Keys, TTL: seconds(c.TTL), Wait: wait, Shared: c.Shared}))
	case "lease":
		return keep(client.Lease(ctx, seconds(c.TTL)))
	case "elect":
		leader, err := client.Elect(ctx, c.Key, c.Value, seconds(c.TTL))
		if err != nil {
			return nil, err
		}
		leaders.Store(leader.Token, leader)
		return keep(leader.Hold, nil)
	case "held":
		return holdOf(c.Lock).Held(), nil
	case "release":
		holdOf(c.Lock).Release()
	case "kept": // This also compiles with releases whose Release returns nothing.
		return any(holdOf(c.Lock)).(interface{ Release() error }).Release() == nil, nil
	case "history":
		changes := []any{}
		client.History(ctx, raw(c.Key))(func(each kv.Change, failed error) bool {
			changes, err = append(changes, []any{each.Kind, string(each.Value), float64(each.Time().UnixMicro()) / 1e6}), failed
			return true
		})
		return changes, err
	case "watch":
		go c.watch(ctx)(report)
	case "peek":
		return c.peek(ctx)
	case "close":
		client.Close()
	case "shutdown": // This also compiles with releases that lack it.
		return nil, any(client).(interface{ Shutdown(context.Context) error }).Shutdown(ctx)
	}
	return nil, nil
}

func main() {
	var given struct {
		Gateways           []string
		User, Password, CA string
		Connections        int
		Timeout            float64
		AttemptTimeout     float64 `json:"attempt_timeout"`
	}
	check(json.Unmarshal([]byte(os.Args[1]), &given))
	config := kv.Config{Gateways: given.Gateways, User: given.User, Password: given.Password, Timeout: seconds(given.Timeout),
		AttemptTimeout: seconds(given.AttemptTimeout), OnRetry: func(err error) { say(object{"retry": failure(err)["code"]}) }}
	config.Connections = given.Connections
	if given.CA != "" {
		pem, err := os.ReadFile(given.CA)
		check(err)
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(pem)
	}
	var err error
	client, err = kv.New(config)
	check(err)
	if config.TLS != nil { // These objects stay the program's own.
		config.TLS.RootCAs, config.Gateways[1] = nil, "changed"
	}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var c command
		check(input.Decode(&c))
		say(object{"result": c.execute()})
	}
}
