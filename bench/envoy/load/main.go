// Holds the delta-ADS streams of many sidecars, each on its own connection, and answers as their Envoys would.
//
// Standard input has a line "PROXY SERVICE TOKEN" for each sidecar. Whenever all of them have acknowledged a complete
// configuration with the same number of healthy endpoints, it prints "HEALTHY UNIX_NANOSECONDS". Any error ends the program.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"
)

var (
	agent     = flag.String("agent", "127.0.0.1:8502", "the address of the agent's gRPC port")
	upstreams = flag.Int("upstreams", 10, "how many upstreams a complete configuration has")
)

// A tally counts the streams by their number of healthy endpoints.
type tally struct {
	sync.Mutex
	total   int
	streams map[int]int
}

func (t *tally) move(from, to int) {
	t.Lock()
	defer t.Unlock()
	t.streams[from]--
	t.streams[to]++
	if to != incomplete && t.streams[to] == t.total {
		fmt.Println(to, time.Now().UnixNano())
	}
}

func hold(proxy, service, token string, all *tally) {
	stream := dial(*agent, token)
	client := newEnvoy(stream.send, proxy, service)
	for healthy := incomplete; ; {
		client.handle(stream.receive())
		stream.flush()
		if now := client.healthyEndpoints(*upstreams); now != healthy {
			all.move(healthy, now)
			healthy = now
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	flag.Parse()
	// The other processors are for the agent.
	runtime.GOMAXPROCS(1)
	var sidecars [][]string
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		sidecars = append(sidecars, strings.Fields(lines.Text()))
	}
	all := &tally{total: len(sidecars), streams: map[int]int{incomplete: len(sidecars)}}
	for _, words := range sidecars {
		go hold(words[0], words[1], words[2], all)
	}
	select {}
}
