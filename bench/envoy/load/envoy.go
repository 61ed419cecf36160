// What Envoy does on a delta-ADS stream.
//
// It asks for all clusters, and for the endpoints and secrets that they name. Only when it has those does it acknowledge
// the clusters and ask for all listeners. These name routes, secrets and filters. It accepts everything.

package main

import (
	"bytes"
	"fmt"
	"log"
)

const (
	clusters  = "type.googleapis.com/envoy.config.cluster.v3.Cluster"
	endpoints = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"
	listeners = "type.googleapis.com/envoy.config.listener.v3.Listener"
	routes    = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration"
	secrets   = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret"
	filters   = "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig"
)

// Stands for the number of healthy endpoints while a part of the configuration is missing.
const incomplete = -1

// Envoy 1.40 lists 516 extensions in its first request, which takes 61 kB. So do these.
var extensions = func() (node message) {
	for number := range 516 {
		name := fmt.Sprintf("envoy.filters.http.n%03d", number)
		config := fmt.Sprintf("envoy.extensions.filters.http.n%03d.v3.ConfigurationOfThisExtension", number)
		node = node.withBytes(9, message{}.withText(1, name).withText(2, "envoy.filters.http").withText(6, config))
	}
	return node
}()

type resource struct{ kind, name string }

type envoy struct {
	send func(message)
	// What it has subscribed to by name, and the part of that which hasn't arrived.
	named, missing map[resource]bool
	// The names that the next requests subscribe to, by kind.
	unsent    map[string][]string
	listeners map[string]bool
	// By cluster.
	healthy map[string]int
	// The nonce of the clusters that are not acknowledged yet.
	warming        string
	wantsListeners bool
}

func newEnvoy(send func(message), proxy, service string) *envoy {
	release := message{}.withNumber(1, 1).withNumber(2, 40).withNumber(3, 2)
	node := message{}.withText(1, proxy).withText(2, service).withText(6, "envoy").withBytes(8, message{}.withBytes(1, release))
	send(message{}.withBytes(1, append(node, extensions...)).withText(2, clusters))
	return &envoy{
		send: send, named: map[resource]bool{}, missing: map[resource]bool{}, unsent: map[string][]string{},
		listeners: map[string]bool{}, healthy: map[string]int{},
	}
}

// handle takes a DeltaDiscoveryResponse.
func (e *envoy) handle(response message) {
	kind, nonce := string(response.at(4)), string(response.at(5))
	response.each([]int{2}, func(named message) { e.accept(kind, string(named.at(3)), named.at(2, 2)) })
	response.each([]int{6}, func(name message) { e.remove(kind, string(name)) })
	e.subscribe()
	if kind == clusters {
		e.warming = nonce
	} else {
		e.acknowledge(kind, nonce)
	}
	if e.warming != "" && !e.lacks(endpoints) && !e.lacks(secrets) {
		e.acknowledge(clusters, e.warming)
		e.warming = ""
		if !e.wantsListeners {
			e.wantsListeners = true
			e.send(message{}.withText(2, listeners))
		}
	}
}

// healthyEndpoints counts over all clusters. There must be a listener for each upstream, and the public one.
func (e *envoy) healthyEndpoints(upstreams int) (count int) {
	if len(e.missing) > 0 || e.warming != "" || len(e.healthy) != upstreams || len(e.listeners) != upstreams+1 {
		return incomplete
	}
	for _, healthy := range e.healthy {
		count += healthy
	}
	return count
}

func (e *envoy) accept(kind, name string, content message) {
	delete(e.missing, resource{kind, name})
	switch kind {
	case clusters:
		// eds_cluster_config, transport_socket
		if content.at(3) != nil {
			e.need(endpoints, name)
		}
		e.readTransportSocket(content.at(24))
	case endpoints:
		const isHealthy = 1
		count := 0
		// endpoints.lb_endpoints.health_status
		content.each([]int{2, 2, 2}, func(status message) {
			if status.is(isHealthy) {
				count++
			}
		})
		e.healthy[name] = count
	case listeners:
		e.listeners[name] = true
		// filter_chains.transport_socket, filter_chains.filters
		content.each([]int{3, 6}, e.readTransportSocket)
		content.each([]int{3, 3}, e.readFilter)
	}
}

// Nothing in the benchmark goes away, and Envoy's unsubscribing is not imitated.
func (e *envoy) remove(kind, name string) {
	log.Fatalf("the agent has removed %q of the type %s", name, kind)
}

func (e *envoy) readTransportSocket(socket message) {
	// typed_config.value.common_tls_context
	context := socket.at(3, 2, 1)
	// The names in tls_certificate_sds_secret_configs, validation_context_sds_secret_config and combined_validation_context.
	for _, path := range [][]int{{6, 1}, {7, 1}, {8, 2, 1}} {
		context.each(path, func(name message) { e.need(secrets, string(name)) })
	}
}

// readFilter takes a network filter or an HTTP filter. Both have name, typed_config and config_discovery as 1, 4 and 5.
func (e *envoy) readFilter(filter message) {
	if filter.at(5) != nil {
		e.need(filters, string(filter.at(1)))
	}
	if bytes.HasSuffix(filter.at(4, 1), []byte(".HttpConnectionManager")) {
		manager := filter.at(4, 2)
		// rds.route_config_name, http_filters
		manager.each([]int{3, 2}, func(name message) { e.need(routes, string(name)) })
		manager.each([]int{5}, e.readFilter)
	}
}

func (e *envoy) need(kind, name string) {
	if it := (resource{kind, name}); !e.named[it] {
		e.named[it], e.missing[it] = true, true
		e.unsent[kind] = append(e.unsent[kind], name)
	}
}

func (e *envoy) lacks(kind string) bool {
	for it := range e.missing {
		if it.kind == kind {
			return true
		}
	}
	return false
}

func (e *envoy) subscribe() {
	for kind, names := range e.unsent {
		request := message{}.withText(2, kind)
		for _, name := range names {
			request = request.withText(3, name)
		}
		e.send(request)
	}
	clear(e.unsent)
}

func (e *envoy) acknowledge(kind, nonce string) {
	e.send(message{}.withText(2, kind).withText(6, nonce))
}
