// Go's caller of interfaces.py, which describes its input.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	kv "kv.example/kv.git/client/go"
)

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func serve(client *kv.Client, feature, prefix string, times int, keys []string, value []byte) {
	ctx := context.Background()
	rewrite := func(tx *kv.Tx) error {
		_, err := tx.MGet(keys)
		for _, key := range keys {
			tx.Put(key, value)
		}
		return err
	}
	features := map[string]func(){
		"get": func() { must(client.Get(ctx, keys[len(keys)-1])) },
		"put": func() { must(client.Put(ctx, keys[len(keys)-1], value)) },
		"txn": func() {
			var steps []kv.Step
			for _, key := range keys {
				steps = append(steps, kv.StepPut(key, value))
			}
			must(client.Txn(ctx, kv.Txn{Then: steps}))
		},
		"transact": func() { check(client.Transact(ctx, kv.Scope{}, rewrite)) },
		"list": func() {
			var entries []kv.Entry
			client.Items(ctx, prefix)(func(entry kv.Entry, err error) bool {
				entries = append(entries, must(entry, err))
				return true
			})
			_ = entries[len(keys)-1]
		},
		"lock": func() { check(must(client.Lock(ctx, kv.Locking{Keys: keys})).Release()) },
		"call": func() { must(client.Call(ctx, "{tag}", "p.echo", value, 0)) },
	}
	if feature != "watch" {
		for i := 0; i < times; i++ {
			features[feature]()
		}
		return
	}
	awaited := 0
	client.Watch(ctx, kv.Watching{Prefix: prefix})(func(event kv.Event, err error) bool {
		awaited -= len(must(event, err).Changes)
		if awaited == 0 && times > 0 {
			features["txn"]()
			awaited, times = len(keys), times-1
		}
		return awaited > 0
	})
}

func main() {
	client := must(kv.New(kv.Config{Gateways: os.Args[1:]}))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("done") {
		words := strings.SplitN(lines.Text(), " ", 5)
		keys := make([]string, must(strconv.Atoi(words[2])))
		for i := range keys {
			keys[i] = fmt.Sprintf("%s%05d", words[3], i)
		}
		times := must(strconv.Atoi(words[1]))
		serve(client, words[0], words[3], times, keys, must(os.ReadFile(words[4])))
	}
}
