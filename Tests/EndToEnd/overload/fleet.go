// Starts etcd's own clients at once, with their default retries. Each logs in, lists and watches.
// usage: fleet CA-FILE USERS CLIENTS URL...
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/pkg/transport"
)

func connect(config clientv3.Config) error {
	client, err := clientv3.New(config)
	if err != nil {
		return err
	}
	list, err := client.Get(config.Context, "a/", clientv3.WithPrefix())
	if err != nil {
		return err
	}
	response := <-client.Watch(config.Context, "a/", clientv3.WithPrefix(), clientv3.WithRev(list.Header.Revision))
	if len(response.Events) == 0 {
		return fmt.Errorf("no event: %v", response.Err())
	}
	return nil
}

func main() {
	tls, err := transport.TLSInfo{TrustedCAFile: os.Args[1]}.ClientConfig()
	if err != nil {
		panic(err)
	}
	users, _ := strconv.Atoi(os.Args[2])
	clients, _ := strconv.Atoi(os.Args[3])
	urls := os.Args[4:]
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	results := make(chan error)
	for n := 0; n < clients; n++ {
		config := clientv3.Config{
			Context: ctx, TLS: tls, Endpoints: []string{urls[n%len(urls)]},
			Username: fmt.Sprint("u", n%users), Password: "correct-horse",
		}
		go func() { results <- connect(config) }()
	}
	counts := map[string]int{}
	for n := 0; n < clients; n++ {
		if err := <-results; err != nil {
			counts[err.Error()]++
		} else {
			counts["ok"]++
		}
	}
	json.NewEncoder(os.Stdout).Encode(counts)
}
