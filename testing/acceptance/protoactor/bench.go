// What protoactor-go does on this machine with its default settings, for bench/actors to show beside ours.
// Each result is a line of `name value unit`.

package main

import (
	"bufio"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

// Each count makes its measurement last about a second.
const (
	tells  = 5_000_000
	asks   = 300_000
	spawns = 200_000
)

var benches = map[string]func(*actor.ActorSystem){
	"tell": benchTell, "ask": benchAsk, "spawn": benchSpawn, "remote": benchRemote,
}

func bench(names []string) {
	if len(names) == 0 {
		names = []string{"spawn", "tell", "ask", "remote"}
	}
	for _, name := range names {
		measure, isKnown := benches[name]
		if !isKnown {
			fmt.Fprintf(os.Stderr, "unknown measurement %s: there are tell, ask, spawn and remote\n", name)
			os.Exit(2)
		}
		measure(newSystem(slog.LevelError))
	}
}

type (
	add struct{}
	get struct{}
)

func spawnCounter(system *actor.ActorSystem) *actor.PID {
	count := 0
	return system.Root.Spawn(actor.PropsFromFunc(func(context actor.Context) {
		switch context.Message().(type) {
		case add:
			count++
		case get:
			context.Respond(count)
		}
	}))
}

// benchTell has one sender and one actor, and ends when the actor has handled everything.
func benchTell(system *actor.ActorSystem) {
	counter := spawnCounter(system)
	started := time.Now()
	for range tells {
		system.Root.Send(counter, add{})
	}
	if count := must(system.Root.RequestFuture(counter, get{}, timeout).Result()); count != tells {
		panic(fmt.Sprint(count, " messages arrived"))
	}
	fmt.Printf("tell %.2f M/s\n", tells/time.Since(started).Seconds()/1e6)
}

// benchAsk has one request under way at a time.
func benchAsk(system *actor.ActorSystem) {
	counter := spawnCounter(system)
	started := time.Now()
	for range asks {
		must(system.Root.RequestFuture(counter, get{}, timeout).Result())
	}
	fmt.Printf("ask %d ns\n", time.Since(started).Nanoseconds()/asks)
}

// benchSpawn ends when all actors have started. Their memory is what the heap holds after a collection.
func benchSpawn(system *actor.ActorSystem) {
	var starting sync.WaitGroup
	starting.Add(spawns)
	props := actor.PropsFromFunc(func(context actor.Context) {
		if _, isStart := context.Message().(*actor.Started); isStart {
			starting.Done()
		}
	})
	before, started := heapBytes(), time.Now()
	for range spawns {
		system.Root.Spawn(props)
	}
	starting.Wait()
	fmt.Printf("spawn %d ns\n", time.Since(started).Nanoseconds()/spawns)
	fmt.Printf("idle %d bytes\n", (heapBytes()-before)/spawns)
	runtime.KeepAlive(system)
}

func heapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// benchRemote plays ping-pong with a second process, which ends when its input is closed.
func benchRemote(system *actor.ActorSystem) {
	peer := exec.Command(must(os.Executable()), "node", "0")
	input, output := must(peer.StdinPipe()), must(peer.StdoutPipe())
	must(0, peer.Start())
	defer peer.Wait()
	defer input.Close()
	target := actor.NewPID(strings.Fields(must(bufio.NewReader(output).ReadString('\n')))[1], "echo")
	startNode(system, 0)
	seconds := func(count, inFlight uint64) float64 {
		started := time.Now()
		must(0, pingPong(system, target, count, inFlight))
		return time.Since(started).Seconds()
	}
	// Connecting is not measured.
	seconds(1_000, 64)
	fmt.Printf("remote-1 %.1f us\n", seconds(5_000, 1)/5_000*1e6)
	fmt.Printf("remote-64 %.0f round-trips/s\n", 200_000/seconds(200_000, 64))
	fmt.Printf("remote-1000 %.0f round-trips/s\n", 500_000/seconds(500_000, 1_000))
}
