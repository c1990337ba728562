// The clients of `./dev bench --faults` for etcd: etcdfaults ENDPOINTS HOLDERS LOAD
// tests/bench/fault_clients.py describes them. They use clientv3's own sessions and balancer.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	timeout        = 30 * time.Second
	pause          = 50 * time.Millisecond
	batch, batches = 100, 12
	puts, putBytes = 250, 60000
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func connect() *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Args[1], ",")})
	must(err)
	return client
}

func open(client *clientv3.Client) (*concurrency.Session, error) {
	return concurrency.NewSession(client, concurrency.WithTTL(10))
}

func repeat(step func(context.Context)) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		step(ctx)
		cancel()
		time.Sleep(pause)
	}
}

func pair(ctx context.Context, session *concurrency.Session) {
	mutex := concurrency.NewMutex(session, fmt.Sprint("busy/", time.Now().UnixNano()))
	if mutex.Lock(ctx) == nil {
		fmt.Println("grant")
		mutex.Unlock(ctx)
	}
}

func runLoad(ctx context.Context, client *clientv3.Client, load string) {
	switch load {
	case "connect":
		fresh := connect()
		defer fresh.Close()
		if session, err := open(fresh); err == nil {
			pair(ctx, session)
			session.Close()
		}
	case "list":
		if found, err := client.Get(ctx, "keys/", clientv3.WithPrefix()); err == nil {
			fmt.Println("done", len(found.Kvs))
		}
	case "watch":
		seen := 0
		for news := range client.Watch(ctx, "keys/", clientv3.WithPrefix(), clientv3.WithRev(1)) {
			fmt.Println("done", len(news.Events))
			if seen += len(news.Events); seen == batch*batches {
				return
			}
		}
	case "put":
		var all sync.WaitGroup
		for i := 0; i < puts; i++ {
			all.Add(1)
			go func(key string) {
				defer all.Done()
				if _, err := client.Put(ctx, key, strings.Repeat("x", putBytes)); err == nil {
					fmt.Println("done 1")
				}
			}(fmt.Sprint("keys/", i))
		}
		all.Wait()
	}
}

func main() {
	holders, err := strconv.Atoi(os.Args[2])
	must(err)
	load := os.Args[3]
	var session *concurrency.Session
	for i := 0; i < holders; i++ {
		session, err = open(connect())
		must(err)
		must(concurrency.NewMutex(session, fmt.Sprint("held/", i)).Lock(context.Background()))
		go func(lost <-chan struct{}) {
			<-lost
			fmt.Println("lost")
		}(session.Done())
	}
	client := session.Client()
	for b := 0; b < batches && (load == "list" || load == "watch"); b++ {
		ops := make([]clientv3.Op, batch)
		for i := range ops {
			ops[i] = clientv3.OpPut(fmt.Sprintf("keys/%d/%d", b, i), strings.Repeat("x", 1000))
		}
		_, err = client.Txn(context.Background()).Then(ops...).Commit()
		must(err)
	}
	fmt.Println("ready")
	bufio.NewReader(os.Stdin).ReadString('\n')
	if load != "connect" {
		go repeat(func(ctx context.Context) {
			select {
			case <-session.Done():
				if next, err := open(client); err == nil {
					session = next
				}
			default:
				pair(ctx, session)
			}
		})
	}
	repeat(func(ctx context.Context) { runLoad(ctx, client, load) })
}
