// Logging in with JSON Web Tokens that the stories sign themselves.

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"time"

	"github.com/hashicorp/consul/api"
)

var loginStories = []story{
	{"login-and-logout", loginAndLogout},
	{"login-of-newer-clients", loginOfNewerClients},
}

// trust creates the story's auth method, and returns it with the key whose signatures it accepts.
func (t *tester) trust() (*api.ACLAuthMethod, *ecdsa.PrivateKey) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	t.must(err)
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	t.must(err)
	method := &api.ACLAuthMethod{Name: t.name, Type: "jwt", MaxTokenTTL: time.Hour, Config: map[string]any{
		"JWTValidationPubKeys": []string{string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))},
		"JWTSupportedAlgs":     []string{"ES256"},
		"ClaimMappings":        map[string]string{"sub": "name"},
	}}
	return answer(t.client.ACL().AuthMethodCreate(method, nil))(t), key
}

// login presents a token for this subject, signed with this key (RFC 7518, 3.4).
func (t *tester) login(key *ecdsa.PrivateKey, subject string) (*api.ACLToken, *api.WriteMeta, error) {
	encode := base64.RawURLEncoding.EncodeToString
	claims, err := json.Marshal(map[string]any{"sub": subject, "exp": time.Now().Add(time.Minute).Unix()})
	t.must(err)
	signed := encode([]byte(`{"alg":"ES256"}`)) + "." + encode(claims)
	digest := sha256.Sum256([]byte(signed))
	r, s, err := ecdsa.Sign(rand.Reader, key, digest[:])
	t.must(err)
	signature := append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...)
	parameters := &api.ACLLoginParams{AuthMethod: t.name, BearerToken: signed + "." + encode(signature)}
	return t.holding("").ACL().Login(parameters, nil)
}

func loginAndLogout(t *tester) {
	acl := t.client.ACL()
	method, key := t.trust()
	method.DisplayName = "changed"
	method = answer(acl.AuthMethodUpdate(method, nil))(t)
	t.equal(answer(acl.AuthMethodRead(t.name, nil))(t), method)
	t.equal(answer(acl.AuthMethodList(nil))(t)[0].MaxTokenTTL, time.Hour)
	rule := &api.ACLBindingRule{AuthMethod: t.name, BindType: api.BindingRuleBindTypeService, BindName: "${value.name}"}
	rule = answer(acl.BindingRuleCreate(rule, nil))(t)
	rule.Selector = "value.name != nobody"
	rule = answer(acl.BindingRuleUpdate(rule, nil))(t)
	t.equal(answer(acl.BindingRuleList(t.name, nil))(t), []*api.ACLBindingRule{rule})

	_, _, err := t.login(key, "nobody")
	t.refused(err, 403, "Permission denied")
	stranger, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	t.must(err)
	_, _, err = t.login(stranger, "web")
	t.holds(err != nil, "a stranger's signature to be refused")

	token := answer(t.login(key, "web"))(t)
	t.equal(token.ExpirationTime.Sub(token.CreateTime), time.Hour)
	t.equal(token.ServiceIdentities, []*api.ACLServiceIdentity{{ServiceName: "web"}})
	web := t.holding(token.SecretID)
	t.must(web.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web"}))
	t.must(web.Agent().ServiceDeregister("web"))
	t.done(web.ACL().Logout(nil))
	_, _, err = web.ACL().TokenReadSelf(nil)
	t.refused(err, 403, "ACL not found")

	answer(t.login(key, "web"))(t)
	issued := api.ACLTokenFilterOptions{AuthMethod: t.name}
	t.equal(len(answer(acl.TokenListFiltered(issued, nil))(t)), 1)
	t.done(acl.BindingRuleDelete(rule.ID, nil))
	t.holds(answer(acl.BindingRuleRead(rule.ID, nil))(t) == nil, "the rule to be gone")
	t.done(acl.AuthMethodDelete(t.name, nil))
	t.equal(len(answer(acl.TokenListFiltered(issued, nil))(t)), 0)
}

func loginOfNewerClients(t *tester) {
	_, key := t.trust()
	policy := t.policy("")
	variables := &api.ACLTemplatedPolicyVariables{Name: "${value.name}"}
	for _, rule := range []*api.ACLBindingRule{
		{BindType: api.BindingRuleBindTypePolicy, BindName: policy.Name},
		{BindType: api.BindingRuleBindTypeTemplatedPolicy, BindName: api.ACLTemplatedPolicyNodeName, BindVars: variables},
	} {
		rule.AuthMethod = t.name
		answer(t.client.ACL().BindingRuleCreate(rule, nil))(t)
	}
	token := answer(t.login(key, "host"))(t)
	t.equal(token.Policies, []*api.ACLTokenPolicyLink{{ID: policy.ID, Name: policy.Name}})
	t.equal(len(token.TemplatedPolicies), 1)
	t.equal(token.TemplatedPolicies[0].TemplateVariables.Name, "host")
}
