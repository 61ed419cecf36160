// Tokens, policies and roles, on a server whose ACLs deny by default. The client of a story holds the management token.

package main

import (
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"
)

var aclStories = []story{
	{"acl-bootstrap-once", aclBootstrapOnce},
	{"acl-bootstrap-with-secret", aclBootstrapWithSecret},
	{"acl-policy", aclPolicy},
	{"acl-role", aclRole},
	{"acl-token", aclToken},
	{"acl-tokens-of-a-service", aclTokensOfAService},
	{"acl-templated-policies", aclTemplatedPolicies},
	{"acl-lock", aclLock},
	{"acl-filtered-lists", aclFilteredLists},
	{"acl-query", aclQuery},
	{"acl-agent-tokens", aclAgentTokens},
	{"acl-tokens-of-newer-agents", aclTokensOfNewerAgents},
}

// wantedSecret is what bootstrap asks for. Consul 1.13.9 chooses its own.
const wantedSecret = "5ec2e700-0000-4000-8000-000000000001"

// bootstrap makes the management token, and gives it to the agent and to all clients that are made later.
func bootstrap() {
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		log.Fatal(err)
	}
	token, _, err := client.ACL().BootstrapWithToken(wantedSecret)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := client.Agent().UpdateAgentACLToken(token.SecretID, &api.WriteOptions{Token: token.SecretID}); err != nil {
		log.Fatal(err)
	}
	os.Setenv(api.HTTPTokenEnvName, token.SecretID)
}

// answer is for calls that return a value, the details of the request and an error, and that may not fail.
func answer[T, M any](value T, _ M, err error) func(*tester) T {
	return func(t *tester) T {
		t.must(err)
		return value
	}
}

// done is answer for calls without a value.
func (t *tester) done(_ *api.WriteMeta, err error) {
	t.must(err)
}

// policy creates the story's policy. In its rules, NAME stands for the story's name.
func (t *tester) policy(rules string) *api.ACLPolicy {
	policy := &api.ACLPolicy{Name: t.name, Rules: strings.ReplaceAll(rules, "NAME", t.name)}
	return answer(t.client.ACL().PolicyCreate(policy, nil))(t)
}

// token creates a token with the story's policy.
func (t *tester) token(rules string) *api.ACLToken {
	links := []*api.ACLTokenPolicyLink{{ID: t.policy(rules).ID}}
	return answer(t.client.ACL().TokenCreate(&api.ACLToken{Policies: links}, nil))(t)
}

// holding returns a client that sends this secret, or none.
func (t *tester) holding(secret string) *api.Client {
	// A client without a token would take the one in the environment.
	management := os.Getenv(api.HTTPTokenEnvName)
	os.Setenv(api.HTTPTokenEnvName, secret)
	defer os.Setenv(api.HTTPTokenEnvName, management)
	client, err := api.NewClient(api.DefaultConfig())
	t.must(err)
	return client
}

func aclBootstrapOnce(t *tester) {
	_, _, err := t.client.ACL().Bootstrap()
	t.refused(err, 403, "ACL bootstrap no longer allowed")
	t.equal(answer(t.client.ACL().TokenReadSelf(nil))(t).Policies[0].Name, "global-management")
	t.equal(answer(t.client.ACL().Replication(nil))(t).Enabled, false)
}

func aclBootstrapWithSecret(t *tester) {
	t.equal(answer(t.client.ACL().TokenReadSelf(nil))(t).SecretID, wantedSecret)
}

func aclPolicy(t *tester) {
	acl := t.client.ACL()
	policy := t.policy(`key "NAME" { policy = "read" }`)
	t.equal(answer(acl.PolicyRead(policy.ID, nil))(t), policy)
	policy.Description, policy.Datacenters = "changed", []string{"dc1"}
	changed := answer(acl.PolicyUpdate(policy, nil))(t)
	t.holds(string(changed.Hash) != string(policy.Hash), "a new hash")
	t.equal(answer(acl.PolicyReadByName(t.name, nil))(t), changed)

	before, meta, err := acl.PolicyList(nil)
	t.must(err)
	t.done(acl.PolicyDelete(policy.ID, nil))
	after := answer(acl.PolicyList(&api.QueryOptions{WaitIndex: meta.LastIndex}))(t)
	t.equal(len(after), len(before)-1)
	_, _, err = acl.PolicyRead(policy.ID, nil)
	t.holds(err != nil && strings.Contains(err.Error(), "ACL not found"), "the policy to be gone, not %v", err)
}

func aclRole(t *tester) {
	acl := t.client.ACL()
	policy := t.policy(`key "NAME" { policy = "write" }`)
	role := answer(acl.RoleCreate(&api.ACLRole{
		Name:              t.name,
		ServiceIdentities: []*api.ACLServiceIdentity{{ServiceName: "web", Datacenters: []string{"dc1"}}},
		NodeIdentities:    []*api.ACLNodeIdentity{{NodeName: "host", Datacenter: "dc1"}},
	}, nil))(t)
	token := answer(acl.TokenCreate(&api.ACLToken{Roles: []*api.ACLTokenRoleLink{{Name: t.name}}}, nil))(t)
	member := t.holding(token.SecretID).KV()
	_, err := member.Put(&api.KVPair{Key: t.name}, nil)
	t.refused(err, 403, fmt.Sprintf("lacks permission 'key:write' on %q", t.name))

	role.Policies = []*api.ACLRolePolicyLink{{Name: policy.Name}}
	role = answer(acl.RoleUpdate(role, nil))(t)
	t.done(member.Put(&api.KVPair{Key: t.name}, nil))
	t.equal(answer(acl.RoleReadByName(t.name, nil))(t), role)
	t.equal(answer(acl.RoleList(nil))(t), []*api.ACLRole{role})
	expanded := answer(acl.TokenReadExpanded(token.AccessorID, nil))(t)
	t.equal([]any{len(expanded.ExpandedRoles), len(expanded.ExpandedPolicies)}, []any{1, 3})
	t.equal(expanded.AgentACLDefaultPolicy, "deny")
	t.equal(len(answer(acl.TokenListFiltered(api.ACLTokenFilterOptions{Role: role.ID}, nil))(t)), 1)

	t.done(acl.RoleDelete(role.ID, nil))
	t.holds(answer(acl.RoleRead(role.ID, nil))(t) == nil, "the role to be gone")
	_, err = member.Put(&api.KVPair{Key: t.name}, nil)
	t.refused(err, 403, "Permission denied")
}

func aclToken(t *tester) {
	acl := t.client.ACL()
	policy := t.policy(`acl = "read"`)
	links := []*api.ACLTokenPolicyLink{{Name: policy.Name}}
	token := answer(acl.TokenCreate(&api.ACLToken{Policies: links, Local: true, ExpirationTTL: time.Hour}, nil))(t)
	t.equal(token.ExpirationTime.Sub(token.CreateTime), time.Hour)
	token.Description = "changed"
	token = answer(acl.TokenUpdate(token, nil))(t)
	holder := t.holding(token.SecretID).ACL()
	t.equal(answer(holder.TokenReadSelf(nil))(t), token)

	clone := answer(acl.TokenClone(token.AccessorID, "copy", nil))(t)
	t.equal([]any{clone.Description, clone.Policies, clone.Local}, []any{"copy", token.Policies, true})
	t.equal(answer(holder.TokenRead(clone.AccessorID, nil))(t).SecretID, "<hidden>")
	for _, listed := range answer(holder.TokenList(nil))(t) {
		t.equal(listed.SecretID, "<hidden>")
	}
	t.equal(len(answer(acl.TokenListFiltered(api.ACLTokenFilterOptions{Policy: policy.ID}, nil))(t)), 2)

	t.done(acl.TokenDelete(token.AccessorID, nil))
	_, _, err := holder.TokenReadSelf(nil)
	t.refused(err, 403, "ACL not found")
}

func aclTokensOfAService(t *tester) {
	acl := t.client.ACL()
	identities := []*api.ACLServiceIdentity{{ServiceName: t.name}}
	token := answer(acl.TokenCreate(&api.ACLToken{ServiceIdentities: identities}, nil))(t)
	listed := answer(acl.TokenListFiltered(api.ACLTokenFilterOptions{ServiceName: t.name}, nil))(t)
	t.equal(len(listed), 1)
	t.equal(listed[0].AccessorID, token.AccessorID)
}

func aclTemplatedPolicies(t *tester) {
	acl := t.client.ACL()
	name := api.ACLTemplatedPolicyServiceName
	template := answer(acl.TemplatedPolicyReadByName(name, nil))(t)
	t.equal(answer(acl.TemplatedPolicyList(nil))(t)[name], *template)
	variables := &api.ACLTemplatedPolicyVariables{Name: t.name}
	filled := &api.ACLTemplatedPolicy{TemplateName: name, TemplateVariables: variables}
	rules := answer(acl.TemplatedPolicyPreview(filled, nil))(t).Rules
	t.holds(strings.Contains(rules, fmt.Sprintf("service %q", t.name)), "rules for the service, not %s", rules)

	token := answer(acl.TokenCreate(&api.ACLToken{TemplatedPolicies: []*api.ACLTemplatedPolicy{filled}}, nil))(t)
	t.equal(token.TemplatedPolicies, []*api.ACLTemplatedPolicy{filled})
	agent := t.holding(token.SecretID).Agent()
	t.must(agent.ServiceRegister(&api.AgentServiceRegistration{Name: t.name}))
	t.refused(agent.ServiceRegister(&api.AgentServiceRegistration{Name: "other"}), 403, "service:write")
	t.must(agent.ServiceDeregister(t.name))
}

func aclLock(t *tester) {
	token := t.token(`key "NAME" { policy = "write" } session_prefix "" { policy = "write" }`)
	options := &api.LockOptions{Key: t.name, SessionOpts: &api.SessionEntry{TTL: "15s"}}
	t.eventually("the server has registered itself", func() bool {
		return len(answer(t.client.Health().Node(os.Getenv("SERVER_NODE"), nil))(t)) > 0
	})
	lock, err := t.holding(token.SecretID).LockOpts(options)
	t.must(err)
	lost, err := lock.Lock(nil)
	t.must(err)
	t.holds(quiet(lost), "the lock to be held")
	t.must(lock.Unlock())
	lock, err = t.holding("").LockOpts(options)
	t.must(err)
	_, err = lock.Lock(nil)
	t.holds(err != nil && strings.Contains(err.Error(), "session:write"), "no right to a session, not %v", err)
}

func aclFilteredLists(t *tester) {
	t.put(t.name+"/seen", "x")
	t.put(t.name+"/secret", "x")
	kv := t.holding(t.token(`key "NAME/seen" { policy = "read" }`).SecretID).KV()
	keys, meta, err := kv.Keys(t.name, "", nil)
	t.must(err)
	t.equal(keys, []string{t.name + "/seen"})
	t.equal([]any{meta.ResultsFilteredByACLs, meta.DefaultACLPolicy}, []any{true, "deny"})
	_, meta, err = t.client.KV().Keys(t.name, "", nil)
	t.must(err)
	t.equal(meta.ResultsFilteredByACLs, false)
}

func aclQuery(t *tester) {
	t.register(api.CatalogRegistration{Node: t.name, Address: "10.0.0.1", Service: &api.AgentService{Service: t.name}})
	token := t.token(`query "NAME" { policy = "read" } node "NAME" { policy = "read" } service "NAME" { policy = "read" }`)
	query := &api.PreparedQueryDefinition{Name: t.name, Service: api.ServiceQuery{Service: t.name}}
	query.ID = answer(t.client.PreparedQuery().Create(query, nil))(t)
	anybody, reader := t.holding("").PreparedQuery(), t.holding(token.SecretID).PreparedQuery()
	t.equal(len(answer(anybody.Execute(t.name, nil))(t).Nodes), 0)
	t.equal(len(answer(reader.Execute(t.name, nil))(t).Nodes), 1)

	query.Token = token.SecretID
	t.done(t.client.PreparedQuery().Update(query, nil))
	t.equal(len(answer(anybody.Execute(t.name, nil))(t).Nodes), 1)
	t.equal(answer(reader.Get(query.ID, nil))(t)[0].Token, "<hidden>")
	t.equal(answer(t.client.PreparedQuery().Get(query.ID, nil))(t)[0].Token, token.SecretID)
	_, err := reader.Delete(query.ID, nil)
	t.refused(err, 403, "Permission denied")
}

func aclAgentTokens(t *tester) {
	agent := t.client.Agent()
	token := t.token(`key "NAME" { policy = "write" }`)
	t.done(agent.UpdateDefaultACLToken(token.SecretID, nil))
	t.done(t.holding("").KV().Put(&api.KVPair{Key: t.name}, nil))
	t.done(agent.UpdateDefaultACLToken("", nil))
	_, err := t.holding("").KV().Put(&api.KVPair{Key: t.name}, nil)
	t.refused(err, 403, "Permission denied")

	t.done(agent.UpdateAgentRecoveryACLToken(t.name, nil))
	_, err = t.holding(t.name).Agent().Self()
	t.must(err)
	t.done(agent.UpdateReplicationACLToken("", nil))
}

func aclTokensOfNewerAgents(t *tester) {
	t.done(t.client.Agent().UpdateDNSToken("", nil))
	t.done(t.client.Agent().UpdateConfigFileRegistrationToken("", nil))
}
