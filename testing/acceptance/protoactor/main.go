// A program on the real protoactor-go, for our Proto.Actor wire to talk to and to be measured against.
//
//	node PORT [CA CERT KEY]       a node that obeys commands on its standard input, with TLS or without: node.go
//	member PORT CONSUL CLUSTER    the same as a member of a cluster, with the consul provider: member.go
//	golden                        the bytes of the wire's messages: golden.go
//	bench [NAME...]               measurements, as lines of `name value unit`: bench.go
package main

import (
	"fmt"
	"log/slog"
	"os"
	"strconv"

	"github.com/asynkron/protoactor-go/actor"
)

const host = "127.0.0.1"

func main() {
	arguments := os.Args[1:]
	switch {
	case len(arguments) == 2 && arguments[0] == "node":
		startNode(newSystem(slog.LevelInfo), number(arguments[1])).obey()
	case len(arguments) == 5 && arguments[0] == "node":
		options := mutualTLS(arguments[2], arguments[3], arguments[4])
		startNode(newSystem(slog.LevelInfo), number(arguments[1]), options...).obey()
	case len(arguments) == 4 && arguments[0] == "member":
		startMember(number(arguments[1]), arguments[2], arguments[3]).obey()
	case len(arguments) == 1 && arguments[0] == "golden":
		printGolden()
	case len(arguments) >= 1 && arguments[0] == "bench":
		bench(arguments[1:])
	default:
		fmt.Fprintln(os.Stderr, "usage: node PORT [CA CERT KEY] | member PORT CONSUL CLUSTER | golden | bench [NAME...]")
		os.Exit(2)
	}
}

// newSystem makes an actor system that logs to standard error, which leaves standard output to the answers.
func newSystem(level slog.Level) *actor.ActorSystem {
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
	return actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return logger }))
}

func number(text string) int {
	return must(strconv.Atoi(text))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
