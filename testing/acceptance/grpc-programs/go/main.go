// A gRPC program, like ../caller.py.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	_ "google.golang.org/grpc/xds"
)

type order struct {
	Service, Method string
	Headers         map[string]string
	Count           int
	Holds, Closes   bool
}

type outcome struct {
	Code int
	Text string
}

// Messages are plain text.
type codec struct{}

func (codec) Name() string                        { return "proto" }
func (codec) Marshal(message any) ([]byte, error) { return []byte(message.(string)), nil }
func (codec) Unmarshal(data []byte, message any) error {
	*message.(*string) = string(data)
	return nil
}

func call(channel *grpc.ClientConn, order order) outcome {
	limited, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var answer string
	headed := metadata.NewOutgoingContext(limited, metadata.New(order.Headers))
	if err := channel.Invoke(headed, order.Method, rand.Text(), &answer, grpc.ForceCodec(codec{})); err != nil {
		return outcome{int(status.Code(err)), status.Convert(err).Message()}
	}
	return outcome{0, answer}
}

func main() {
	channels := map[string]*grpc.ClientConn{}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var order order
		check(input.Decode(&order))
		channel := channels[order.Service]
		if channel == nil {
			var err error
			channel, err = grpc.NewClient("xds:///"+order.Service, grpc.WithTransportCredentials(insecure.NewCredentials()))
			check(err)
			channels[order.Service] = channel
		}
		outcomes := []outcome{}
		for range order.Count {
			if order.Holds {
				go call(channel, order)
			} else {
				outcomes = append(outcomes, call(channel, order))
			}
		}
		if order.Closes {
			check(channel.Close())
			delete(channels, order.Service)
		}
		check(json.NewEncoder(os.Stdout).Encode(outcomes))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
