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
	"strconv"
	"sync"
	"time"

	kv "kv.example/kv.git/client/go"
)

type object = map[string]any

type command struct {
	Op, Key, Value, Prefix, By, After string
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
}

var (
	ctx     = context.Background()
	client  *kv.Client
	output  sync.Mutex
	holds   = map[string]*kv.Hold{}
	leaders = map[string]*kv.Leadership{}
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

func keep(hold *kv.Hold, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	holds[hold.Token] = hold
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
		options = append(options, kv.WithLock(holds[c.Lock]))
	}
	if c.Lease != "" {
		options = append(options, kv.WithLease(holds[c.Lease]))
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
	if c.Stale {
		options = append(options, kv.Stale())
	}
	return options
}

func steps(all []kv.Step) []kv.Step {
	for _, step := range all {
		for i, word := range step {
			if word, ok := word.(string); ok {
				step[i] = raw(word)
			}
		}
	}
	return all
}

func (c command) txn() (any, error) {
	result, err := client.Txn(ctx, kv.Txn{Guards: steps(c.Guards), Then: steps(c.Then), Else: steps(c.Otherwise)}, c.options()...)
	values, lost := result.Values()
	if errors.Is(lost, kv.ErrResultsLost) {
		return object{"held": result.Held, "values": "lost"}, err
	}
	texts := make([]any, len(values))
	for i, value := range values {
		if value != nil {
			texts[i] = text(value)
		}
	}
	return object{"held": result.Held, "values": texts}, err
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
	changes := [][]any{}
	for _, c := range event.Changes {
		changes = append(changes, []any{c.Kind, text(c.Key), text(c.Value), text(c.End), c.Expired})
	}
	if err != nil {
		event.Kind = failure(err)["error"].(string)
	}
	say(object{"event": event.Kind, "token": event.Token, "changes": changes})
	return true
}

func (c command) run() (result any, err error) {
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
		sum, err := client.Incr(ctx, raw(c.Key), by)
		return fmt.Sprint(sum), err
	case "items":
		entries := []any{}
		client.Items(ctx, raw(c.Prefix))(func(e kv.Entry, failed error) bool {
			entries, err = append(entries, entry(&e)), failed
			return true
		})
		return entries, err
	case "txn":
		return c.txn()
	case "add":
		return nil, client.Transact(ctx, kv.Scope{Prefix: c.Prefix, Lock: holds[c.Lock], Leader: leaders[c.Leader]}, c.add)
	case "call":
		answer, err := client.Call(ctx, "{tag}", "procedure", []byte(raw(c.Value)), 0)
		return text(answer), err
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
		leaders[leader.Token] = leader
		return keep(leader.Hold, nil)
	case "held":
		return holds[c.Lock].Held(), nil
	case "release":
		holds[c.Lock].Release()
	case "watch":
		go client.Watch(ctx, kv.Watching{Prefix: raw(c.Prefix), After: c.After, Ordered: c.Ordered, Listing: c.Listing})(report)
	}
	return nil, nil
}

func main() {
	var given struct {
		Gateways           []string
		User, Password, CA string
		Timeout            float64
		AttemptTimeout     float64 `json:"attempt_timeout"`
	}
	check(json.Unmarshal([]byte(os.Args[1]), &given))
	config := kv.Config{Gateways: given.Gateways, User: given.User, Password: given.Password, Timeout: seconds(given.Timeout),
		AttemptTimeout: seconds(given.AttemptTimeout), OnRetry: func(err error) { say(object{"retry": failure(err)["code"]}) }}
	if given.CA != "" {
		pem, err := os.ReadFile(given.CA)
		check(err)
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(pem)
	}
	var err error
	client, err = kv.New(config)
	check(err)
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var c command
		check(input.Decode(&c))
		result, err := c.run()
		if err != nil {
			result = failure(err)
		}
		say(object{"result": result})
	}
}
