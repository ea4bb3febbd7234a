// The reader of packages.py, in Go.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	kv "kv.example/kv.git/client/go"
)

func main() {
	var job struct {
		URL            string
		Pairs          [][2]string
		Rate, Deadline time.Duration
	}
	if err := json.NewDecoder(os.Stdin).Decode(&job); err != nil {
		panic(err)
	}
	client, err := kv.New(kv.Config{Gateways: []string{job.URL}})
	if err != nil {
		panic(err)
	}
	get := func(key string, due time.Time) {
		ctx, cancel := context.WithTimeout(context.Background(), job.Deadline*time.Second)
		defer cancel()
		if _, err := client.Get(ctx, key); err == nil {
			fmt.Println(1000 * time.Since(due).Seconds())
		}
	}
	due := time.Now()
	for _, pair := range job.Pairs {
		due = due.Add(time.Second / job.Rate)
		time.Sleep(time.Until(due))
		go get(pair[1], due)
		go get(pair[0], due)
	}
	time.Sleep(3 * time.Second)
}
