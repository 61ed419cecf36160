// Prepared queries: from their creation to their end, and where they fail over to.

package main

import "github.com/hashicorp/consul/api"

var queryStories = []story{
	{"query-life", queryLife},
	{"query-targets-of-newer-clients", queryTargets},
}

// prepare creates a query that lives until the story ends, and checks that it is given back as it was sent.
func (t *tester) prepare(query *api.PreparedQueryDefinition) {
	query.Session = t.session(api.SessionEntry{})
	id, _, err := t.client.PreparedQuery().Create(query, nil)
	t.must(err)
	query.ID = id
	stored, _, err := t.client.PreparedQuery().Get(id, nil)
	t.must(err)
	t.equal(stored, []*api.PreparedQueryDefinition{query})
}

func queryLife(t *tester) {
	queries := t.client.PreparedQuery()
	t.register(api.CatalogRegistration{Node: t.name, Address: "10.0.0.1", Service: &api.AgentService{Service: t.name}})
	query := &api.PreparedQueryDefinition{
		Name:     "find-",
		Template: api.QueryTemplate{Type: "name_prefix_match"},
		Service:  api.ServiceQuery{Service: "${name.suffix}", Tags: []string{"!old"}},
	}
	t.prepare(query)
	query.DNS.TTL = "10s"
	_, err := queries.Update(query, nil)
	t.must(err)
	found, _, err := queries.Execute("find-"+t.name, nil)
	t.must(err)
	t.equal(found.DNS, query.DNS)
	t.equal(len(found.Nodes), 1)
	t.equal(found.Nodes[0].Node.Node, t.name)
	_, err = queries.Delete(query.ID, nil)
	t.must(err)
	left, _, err := queries.List(nil)
	t.must(err)
	t.equal(len(left), 0)
}

func queryTargets(t *tester) {
	targets := []api.QueryFailoverTarget{{Peer: "east"}, {Datacenter: "dc2", Partition: "p", Namespace: "n"}}
	service := api.ServiceQuery{Service: t.name, Failover: api.QueryFailoverOptions{Targets: targets}}
	t.prepare(&api.PreparedQueryDefinition{Service: service})
}
