// Sends one load at a fixed rate to Quorate or etcd, checks every answer, and prints what it cost as JSON.
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A client is one connection. Any error ends the program.
type client interface {
	put(key string, value []byte)
	// get reads with the default consistency, and getConsistent asks a quorum.
	get(key string) []byte
	getConsistent(key string) []byte
	// watch and stream return a function that waits for the key's next value.
	stream(key string) func() []byte
	watch(key string) func() []byte
}

// As many as in quorate-bench.
const clients = 64

var (
	protocol = flag.String("protocol", "http", "http or grpc")
	servers  = flag.String("servers", "", "addresses with commas between them, the leader first")
	pids     = flag.String("pids", "", "the servers' process ids with commas between them")
	rate     = flag.Int("rate", 1000, "operations per second")
	seconds  = flag.Int("seconds", 5, "how long to measure")
	watchers = flag.Int("watchers", 1000, "connections that watch")
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](result T, err error) T {
	check(err)
	return result
}

func value(number int) []byte { return fmt.Appendf(nil, "%0128d", number) }

func expect(got []byte, number int) {
	if !bytes.Equal(got, value(number)) {
		log.Fatalf("expected value %d, got %q", number, got)
	}
}

func connect(server int) client {
	addresses := strings.Split(*servers, ",")
	address := addresses[server%len(addresses)]
	if *protocol == "grpc" {
		return dialEtcd(address)
	}
	return dialQuorate(address)
}

func serverCPU() (used time.Duration) {
	for pid := range strings.SplitSeq(*pids, ",") {
		var clock unix.Timespec
		// The id that clock_getcpuclockid(3) returns on Linux.
		check(unix.ClockGettime(int32(^must(strconv.Atoi(pid))<<3|2), &clock))
		used += time.Duration(clock.Nano())
	}
	return used
}

// pace runs the operations numbered from first. Latency counts from when each was due, so a stall can't hide.
func pace(workers, first, count int, operation func(worker, number int)) []time.Duration {
	latencies := make([]time.Duration, count)
	began := time.Now()
	var group sync.WaitGroup
	for worker := range workers {
		group.Go(func() {
			for number := worker; number < count; number += workers {
				due := began.Add(time.Duration(number) * time.Second / time.Duration(*rate))
				time.Sleep(time.Until(due))
				operation(worker, first+number)
				latencies[number] = time.Since(due)
			}
		})
	}
	group.Wait()
	// The last operation gets its full interval too, in which watchers ask again.
	time.Sleep(time.Until(began.Add(time.Duration(count) * time.Second / time.Duration(*rate))))
	return latencies
}

// measure warms up for a second, and prints the figures for what follows.
func measure(workers int, operation func(worker, number int)) {
	pace(workers, 1, *rate, operation)
	count := *rate * *seconds
	began := time.Now()
	before := serverCPU()
	latencies := pace(workers, 1+*rate, count, operation)
	used := serverCPU() - before
	elapsed := time.Since(began)
	slices.Sort(latencies)
	check(json.NewEncoder(os.Stdout).Encode(map[string]float64{
		"cpu_us": used.Seconds() * 1e6 / float64(count),
		"p50_ms": latencies[count/2].Seconds() * 1e3,
		"p99_ms": latencies[count*99/100].Seconds() * 1e3,
		"rate":   float64(count) / elapsed.Seconds(),
	}))
}

func connectToLeader() (connections [clients]client) {
	for worker := range connections {
		connections[worker] = connect(0)
	}
	return connections
}

func puts() {
	connections := connectToLeader()
	var last [clients]int
	measure(clients, func(worker, number int) {
		connections[worker].put(fmt.Sprint("bench/put/", worker), value(number))
		last[worker] = number
	})
	for worker, number := range last {
		if number > 0 {
			expect(connections[worker].get(fmt.Sprint("bench/put/", worker)), number)
		}
	}
}

func gets(read func(client, string) []byte) {
	connections := connectToLeader()
	measure(clients, func(worker, _ int) { expect(read(connections[worker], "bench/get"), 0) })
}

// An operation ends when the last watcher has the value. So none can skip a value, and both programs deliver as many.
func fanOut(follow func(client, string) func() []byte) {
	const key = "bench/watch"
	writer := connect(0)
	writer.put(key, value(0))
	seen := make(chan []byte, *watchers)
	for number := range *watchers {
		next := follow(connect(number), key)
		go func() {
			for {
				seen <- next()
			}
		}()
	}
	measure(1, func(_, number int) {
		writer.put(key, value(number))
		for range *watchers {
			expect(<-seen, number)
		}
	})
}

func main() {
	flag.Parse()
	switch flag.Arg(0) {
	case "seed":
		connect(0).put("bench/get", value(0))
	case "put":
		puts()
	case "get":
		gets(client.get)
	case "consistent":
		gets(client.getConsistent)
	case "watch":
		fanOut(client.watch)
	case "stream":
		fanOut(client.stream)
	default:
		log.Fatal("name a load: seed, put, get, consistent, watch or stream")
	}
}
