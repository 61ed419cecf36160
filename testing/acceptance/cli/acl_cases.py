"""The command lines of `acl`, `login` and `logout` that are compared, in the order in which they run.

They run with the bootstrap token, in a directory with the files of acl.py. {KIND:NAME} is the id of the entry with this
name or description, and {KIND:NAME:8} its first eight characters.
"""

from cases import FIRST_LINE, SAID, case

ONE, TWO = "aaaaaaaa-0000-4000-8000-000000000001", "aaaaaaaa-0000-4000-8000-000000000002"
SECRET, OTHER_SECRET = "aaaaaaaa-1111-4111-8111-111111111111", "aaaaaaaa-2222-4222-8222-222222222222"
NONE = "aaaaaaaa-ffff-4fff-8fff-ffffffffffff"


def formats(line: str) -> list:
    """A command that reads, in each of its formats."""
    return [case(line), case(f"{line} -meta"), case(f"{line} -format=json")]


POLICIES = [
    case("acl policy create -name=web -description='<a> & é' -rules=@rules.hcl -meta"),
    case("acl policy create -name=db -rules=- -valid-datacenter=dc1 -valid-datacenter=dc2", stdin=b'operator = "read"'),
    case("acl policy create -name=empty -format=json"),
    case("acl policy create -name=web"),
    case("acl policy create -name=bad -rules='key {'", errors=SAID),
    case("acl policy create -name=bad -rules=@nothing", errors=SAID),
    case(f"acl policy create -name=bad -rules=x -from-token={ONE}"),
    case("acl policy create -name=bad -from-token=anonymous"),
    case("acl policy create", errors=FIRST_LINE),
    *formats("acl policy read -name=web"),
    *formats("acl policy read -id={policies:db:8}"),
    *formats("acl policy list"),
    case("acl policy read -id=global-management"),
    case("acl policy read -id=zz"),
    case(f"acl policy read -id={NONE}"),
    case("acl policy read -name=nothing"),
    case("acl policy read"),
    case("acl policy list -format=yaml"),
    case("acl policy update -name=db -description=changed"),
    case("acl policy update -id={policies:db:8} -description= -valid-datacenter=dc1"),
    case("acl policy update -id={policies:empty} -name=spare -no-merge -rules='acl = \"read\"'"),
    case("acl policy update -id=global-management -rules=@rules.hcl"),
    case("acl policy update"),
]

ROLES = [
    case("acl role list"),
    case("acl role list -format=json"),
    case("acl role create -name=ops -description=d -policy-name=web -service-identity=api:dc1 -node-identity=n1:dc1"),
    case("acl role create -name=spare -policy-id={policies:db:8} -format=json"),
    case("acl role create -name=bare"),
    case("acl role create -name=bad -policy-name=nothing"),
    case("acl role create -name=bad -service-identity=a:b:c"),
    case("acl role create -name=bad -node-identity=a"),
    case("acl role create", errors=FIRST_LINE),
    *formats("acl role read -name=ops"),
    *formats("acl role list"),
    case("acl role read -id={roles:ops:8}"),
    case("acl role read -name=nothing"),
    case(f"acl role read -id={NONE}"),
    case("acl role update -id={roles:ops:8} -policy-name=db -policy-name=web -service-identity=api"),
    case("acl role update -id={roles:spare} -name=spare -no-merge -service-identity=x -meta"),
    case(f"acl role update -id={NONE}"),
    case("acl role update -name=ops"),
]

TOKENS = [
    case(f"acl token create -accessor={ONE} -secret={SECRET} -description=one -policy-name=web -meta"),
    case(
        f"acl token create -accessor={TWO} -secret={OTHER_SECRET} -description=two -policy-id={{policies:db:8}} "
        "-role-name=ops -service-identity=web -node-identity=n2:dc1 -local -expires-ttl=1h -format=json"
    ),
    case("acl token create -description=three -role-id={roles:ops:8}"),
    case("acl token create -policy-name=web -expires-ttl=1s"),
    case("acl token create -policy-name=web -secret=short"),
    case("acl token create -policy-id=zz", errors=SAID),
    case("acl token create -description=nothing"),
    *formats(f"acl token read -id={TWO}"),
    *formats(f"acl token read -id={TWO} -expanded"),
    *formats("acl token read -id=anonymous -expanded"),
    *formats("acl token list"),
    case(f"acl token read -self -token={SECRET}"),
    case("acl token read -self -expanded"),
    case("acl token read -id=aaaaaaaa"),
    case(f"acl token read -id={NONE}"),
    case("acl token read"),
    case(f"acl token list -token={SECRET}"),
    case(f"acl token clone -id={TWO} -description=clone"),
    case(f"acl token clone -id={ONE} -format=json"),
    case("acl token clone"),
    # These name or merge every list. Consul's program drops the others, and ours keeps them.
    case(f"acl token update -id={TWO} -merge-policies -merge-roles -merge-service-identities -merge-node-identities -policy-name=web"),
    case(
        f"acl token update -id={TWO} -description=changed -role-id={{roles:spare:8}} -merge-policies=false "
        "-merge-service-identities=false -merge-node-identities=false"
    ),
    case(f"acl token update -id={TWO} -upgrade-legacy"),
    case("acl token update -id=anonymous -policy-name=db"),
    case("acl token update"),
]

# Every command takes its token from a file in the same way.
TOKEN_FILES = [
    case("kv put -token-file=one.token web/a 1"),
    case("kv get web/a", environment={"CONSUL_HTTP_TOKEN_FILE": "one.token"}),
    case("kv put -token-file=one.token other/a 1"),
    case("acl token read -self", environment={"CONSUL_HTTP_TOKEN_FILE": "one.token"}),
    case("acl token list -token-file=nothing", errors=SAID),
]

AGENT = [
    case(f"acl set-agent-token agent {SECRET}"),
    case("acl set-agent-token recovery -", stdin=OTHER_SECRET.encode()),
    case(f"acl set-agent-token replication {SECRET}"),
    case("acl set-agent-token default ''"),
    case(f"acl set-agent-token -token={SECRET} agent {SECRET}"),
    case(f"acl set-agent-token other {SECRET}"),
    case("acl set-agent-token agent"),
    case(f"acl set-agent-token {SECRET}"),
    case("acl set-agent-token"),
    case("acl translate-rules @legacy.hcl"),
    case("acl translate-rules -token-accessor anonymous"),
    case(f"acl translate-rules -token-secret {SECRET}"),
    case("acl translate-rules -token-secret -token-accessor x"),
    case("acl translate-rules"),
]

KUBERNETES = "-kubernetes-host=https://127.0.0.1:1 -kubernetes-ca-cert=@ca.pem -kubernetes-service-account-jwt={jwt}"

METHODS = [
    case("acl auth-method create -name=ci -type=jwt -config=@jwt.json -display-name=CI -max-token-ttl=90m -meta"),
    case(f"acl auth-method create -name=pods -type=kubernetes {KUBERNETES} -token-locality=local -format=json"),
    case("acl auth-method create -name=bad -type=kubernetes -kubernetes-host=https://a"),
    case("acl auth-method create -name=bad -type=jwt -config={} -kubernetes-host=https://a"),
    case("acl auth-method create -name=bad -type=jwt -config={", errors=SAID),
    # The servers know different types.
    case("acl auth-method create -name=bad -type=nothing", errors=SAID),
    case("acl auth-method create -name=bad", errors=FIRST_LINE),
    *formats("acl auth-method read -name=ci"),
    *formats("acl auth-method list"),
    case("acl auth-method read -name=nothing"),
    case("acl auth-method update -name=ci -description=changed"),
    case("acl auth-method update -name=pods -kubernetes-host=https://127.0.0.1:2"),
    case(f"acl auth-method update -name=pods -no-merge {KUBERNETES}"),
    case("acl auth-method update -name=nothing"),
    case("acl binding-rule create -method=ci -description=first -bind-name='${value.team}' -meta"),
    case("acl binding-rule create -method=ci -description=second -bind-type=role -bind-name=ops -selector='value.team==a'"),
    case("acl binding-rule create -method=pods -description=third -bind-name=x -format=json"),
    case("acl binding-rule create -method=ci", errors=FIRST_LINE),
    case("acl binding-rule create -method=nothing -bind-name=x"),
    *formats("acl binding-rule read -id={binding-rules:second:8}"),
    *formats("acl binding-rule list"),
    case("acl binding-rule list -method=pods"),
    case(f"acl binding-rule read -id={NONE}"),
    case("acl binding-rule update -id={binding-rules:second:8} -bind-type=role -selector='value.team==b'"),
    case("acl binding-rule update -id={binding-rules:third} -no-merge -description=third -bind-name=y"),
]

LOGIN = [
    case("login -method=ci -bearer-token-file=job.jwt -token-sink-file=new/sink -meta=job=7"),
    case("acl token read -self -token-file=new/sink"),
    case("logout -token-file=new/sink"),
    case("logout -token-file=new/sink"),
    case(f"logout -token={SECRET}"),
    case("logout extra"),
    case("login -method=ci -bearer-token-file=one.token -token-sink-file=sink", errors=SAID),
    case("login -method=nothing -bearer-token-file=job.jwt -token-sink-file=sink"),
    case("login -method=ci -bearer-token-file=/dev/null -token-sink-file=sink"),
    case("login -method=ci -token-sink-file=sink"),
    case("login -method=ci"),
    case("login"),
]

DELETES = [
    case("acl binding-rule delete -id={binding-rules:third:8}"),
    case("acl binding-rule delete -id=zz"),
    case("acl auth-method delete -name=ci"),
    case("acl binding-rule list"),
    case("acl role delete -name=ops"),
    case("acl role delete -id={roles:spare:8}"),
    case("acl role delete -name=ops"),
    case("acl policy delete -name=web"),
    case("acl policy delete -id={policies:db:8}"),
    # Consul's program loses the server's reason here.
    case("acl policy delete -id=global-management", errors=SAID),
    case(f"acl token delete -id={ONE}"),
    case("acl token delete -id=anonymous"),
    case("acl token list"),
    *[case(f"acl {kind} delete") for kind in ("token", "policy", "role", "auth-method", "binding-rule")],
    case("acl bootstrap"),
]

ALL = [*POLICIES, *ROLES, *TOKENS, *TOKEN_FILES, *AGENT, *METHODS, *LOGIN, *DELETES]
