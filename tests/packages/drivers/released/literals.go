// Package released compiles only while the structs of releases 0.8 to 0.11 keep their fields.
// A program cannot write such a literal of the other structs, which have unexported fields.
package released

import (
	"crypto/tls"
	"log"
	"time"

	kv "kv.example/kv.git/client/go"
)

var (
	_ = kv.Config{[]string{}, "user", "password", &tls.Config{}, time.Second, time.Second, func(error) {}, 1, log.Default()}
	_ = kv.Entry{"key", "version", []byte{}, time.Time{}}
	_ = kv.Range{"prefix", "start", "end", 1, true, true}
	_ = kv.Txn{[]kv.Step{}, []kv.Step{}, []kv.Step{}}
	_ = kv.Scope{"prefix", &kv.Hold{}, &kv.Leadership{&kv.Hold{}, kv.Step{}}}
	_ = kv.Locking{[]string{}, time.Second, time.Second, true}
	_ = kv.Change{"kind", "key", "end", []byte{}, true, "version", &kv.Entry{}}
	_ = kv.Event{"kind", "token", []kv.Change{}}
	_ = kv.Watching{"prefix", "after", true, true, true}
	_ = kv.Borrowed{[]string{}, []string{}}
)
