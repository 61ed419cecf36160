// etcd's gRPC API. Reads are linearizable, which is its default.

package main

import (
	"context"
	"log"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

type etcd struct{ connection *grpc.ClientConn }

func dialEtcd(address string) client {
	return etcd{must(grpc.Dial(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy()))}
}

func (e etcd) put(key string, value []byte) {
	must(pb.NewKVClient(e.connection).Put(context.Background(), &pb.PutRequest{Key: []byte(key), Value: value}))
}

func (e etcd) get(key string) []byte {
	return must(pb.NewKVClient(e.connection).Range(context.Background(), &pb.RangeRequest{Key: []byte(key)})).Kvs[0].Value
}

func (e etcd) getConsistent(key string) []byte { return e.get(key) }

func (e etcd) stream(key string) func() []byte { return e.watch(key) }

func (e etcd) watch(key string) func() []byte {
	// After a read, this server has applied all earlier writes, so the watch reports only later ones.
	e.get(key)
	stream := must(pb.NewWatchClient(e.connection).Watch(context.Background()))
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key)}}
	check(stream.Send(&pb.WatchRequest{RequestUnion: create}))
	if answer := must(stream.Recv()); !answer.Created || answer.Canceled {
		log.Fatalf("etcd refused a watch: %v", answer)
	}
	return func() []byte { return must(stream.Recv()).Events[0].Kv.Value }
}
