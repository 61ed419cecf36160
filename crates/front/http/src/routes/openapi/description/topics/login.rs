//! Auth methods, binding rules and logging in.

use quorate_api::acl::{AuthMethod, AuthMethodStub, BindingRule, Login, OidcAuthUrl, OidcAuthUrlRequest, OidcCallback};
use serde_json::Value;

use super::acl::{by_id, deleting, token, writing};
use super::prelude::*;

const INTRODUCTION: &str = "
Exchange a JWT, an OIDC login or a Kubernetes service account for an ACL token. An auth method says whose
credentials count, and its binding rules say what their holders get. [Logging in](../../operating/login.md) shows
how to set them up. While ACLs are off, these routes answer 401.";

pub(super) fn topic() -> Topic {
    let operations = [logins(), methods(), rules()].into_iter().flatten().collect();
    Topic { name: "login", title: "Logging in", introduction: INTRODUCTION, operations }
}

fn issuing(operation: Operation) -> Operation {
    operation
        .answers(token(), "A new token.")
        .fails(403, "The auth method is unknown, or no binding rule grants anything.")
        .fails(500, "The credentials are not accepted; the text says why.")
}

fn logins() -> Vec<Operation> {
    let offered = object(
        "LoginMethod",
        "A way to log in with a browser.",
        [field("Name", text(), "The auth method's name."), field("DisplayName", text(), "Its name for people.")],
    );
    vec![
        post("/v1/acl/login", "log_in", "Log in")
            .about("For auth methods of the types `jwt` and `kubernetes`.")
            .body(request::<Login>())
            .with(issuing),
        post("/v1/acl/logout", "log_out", "Log out")
            .about("Deletes the request's own token.")
            .answers(always_true(), "The token is gone.")
            .fails(403, "The token is unknown, or did not come from a login."),
        get("/v1/acl/login-methods", "list_login_methods", "List the ways to log in with a browser")
            .answers(list(offered), "The auth methods of the type `oidc`."),
        post("/v1/acl/oidc/auth-url", "start_oidc_login", "Start a login with a browser")
            .about(
                "Send the browser to `AuthURL`. The provider sends it back to `RedirectURI`, with `state` and `code`.",
            )
            .body(request::<OidcAuthUrlRequest>())
            .answers(answer::<OidcAuthUrl>(), "The login has started. It must be finished within 10 minutes.")
            .fails(500, "The auth method is not of the type `oidc`, or doesn't allow `RedirectURI`."),
        post("/v1/acl/oidc/callback", "finish_oidc_login", "Finish a login with a browser")
            .body(request::<OidcCallback>())
            .with(issuing),
    ]
}

fn methods() -> Vec<Operation> {
    let write = |operation| writing(operation, method(request::<AuthMethod>()), method(answer::<AuthMethod>()));
    let by_name = |operation: Operation| operation.path("name", text(), "The auth method's name.");
    vec![
        write(put("/v1/acl/auth-method", "create_auth_method", "Create an auth method"))
            .about("If the settings name a key set or a discovery document, the leader fetches it to check them."),
        get("/v1/acl/auth-method/{name}", "read_auth_method", "Read an auth method")
            .with(by_name)
            .answers(method(answer::<AuthMethod>()), "The auth method, with the secrets in its settings.")
            .answers_empty(404, "There is no such auth method."),
        write(put("/v1/acl/auth-method/{name}", "update_auth_method", "Update an auth method").with(by_name)),
        delete("/v1/acl/auth-method/{name}", "delete_auth_method", "Delete an auth method")
            .about("Its binding rules and its tokens are deleted too.")
            .with(by_name)
            .with(deleting),
        get("/v1/acl/auth-methods", "list_auth_methods", "List auth methods")
            .answers(list(answer::<AuthMethodStub>()), "The auth methods."),
    ]
}

fn rules() -> Vec<Operation> {
    let write = |operation| writing(operation, request::<BindingRule>(), answer::<BindingRule>());
    vec![
        write(put("/v1/acl/binding-rule", "create_binding_rule", "Create a binding rule")),
        get("/v1/acl/binding-rule/{id}", "read_binding_rule", "Read a binding rule")
            .with(by_id)
            .answers(answer::<BindingRule>(), "The rule.")
            .answers_empty(404, "There is no such rule."),
        write(put("/v1/acl/binding-rule/{id}", "update_binding_rule", "Update a binding rule").with(by_id)),
        delete("/v1/acl/binding-rule/{id}", "delete_binding_rule", "Delete a binding rule").with(by_id).with(deleting),
        get("/v1/acl/binding-rules", "list_binding_rules", "List binding rules")
            .answers(list(answer::<BindingRule>()), "The rules."),
    ]
}

/// Adds what the Rust type leaves open or lacks.
fn method(derived: Value) -> Value {
    let format =
        "Names its tokens. It may use `${auth_method_name}`, `${auth_method_type}` and the variables of `BindName`.";
    let config = optional("Config", settings(), "Its settings, which depend on its type.");
    extended(derived, [config, optional("TokenNameFormat", text(), format)])
}

fn settings() -> Value {
    object(
        "AuthMethodConfig",
        "The settings of an auth method. The type `jwt` needs one of `JWTValidationPubKeys`, `JWKSURL` and
        `OIDCDiscoveryURL`. A setting of a different type is an error.",
        [
            optional("JWTValidationPubKeys", texts(), "`jwt`: the public keys that sign tokens, in PEM."),
            optional("JWKSURL", text(), "`jwt`: the URL of a key set."),
            optional("JWKSCACert", text(), "`jwt`: the CA of that URL, in PEM."),
            optional("BoundIssuer", text(), "`jwt`: the `iss` that a token must have."),
            optional("ExpirationLeeway", integer(), "`jwt`: the leeway for a token without `exp`, in nanoseconds."),
            optional("NotBeforeLeeway", integer(), "`jwt`: the leeway for a token without `nbf`, in nanoseconds."),
            optional("ClockSkewLeeway", integer(), "`jwt`: how far clocks may differ, in nanoseconds."),
            optional("OIDCDiscoveryURL", text(), "`jwt`, `oidc`: the provider's URL, without `/.well-known/`."),
            optional("OIDCDiscoveryCACert", text(), "`jwt`, `oidc`: the CA of that URL, in PEM."),
            optional("BoundAudiences", texts(), "`jwt`, `oidc`: a token's `aud` must have one of these."),
            optional(
                "JWTSupportedAlgs",
                texts(),
                "`jwt`, `oidc`: the allowed signatures. With discovery, `RS256` by default.",
            ),
            optional("ClaimMappings", map(text()), "`jwt`, `oidc`: for each claim, the `NAME` of its `value.NAME`."),
            optional("ListClaimMappings", map(text()), "`jwt`, `oidc`: for each claim, the `NAME` of its `list.NAME`."),
            optional("OIDCClientID", text(), "`oidc`: the client's id at the provider."),
            optional("OIDCClientSecret", text(), "`oidc`: the client's secret."),
            optional("OIDCClientAssertion", assertion(), "`oidc`: a signed JWT instead of that secret."),
            optional("OIDCClientUsePKCE", boolean(), "`oidc`: whether logins use PKCE; false by default."),
            optional("AllowedRedirectURIs", texts(), "`oidc`: the values that `RedirectURI` may have."),
            optional("OIDCScopes", texts(), "`oidc`: the scopes to ask for, besides `openid`."),
            optional("OIDCACRValues", texts(), "`oidc`: the `acr_values` to ask for."),
            optional("VerboseOIDCLogging", boolean(), "`oidc`: whether claims are logged, at the level DEBUG."),
            optional("Host", text(), "`kubernetes`: the URL of the API server."),
            optional("CACert", text(), "`kubernetes`: its CA, in PEM."),
            optional(
                "ServiceAccountJWT",
                text(),
                "`kubernetes`: a token that may review tokens and read service accounts.",
            ),
        ],
    )
}

fn assertion() -> Value {
    let key = object(
        "AssertionKey",
        "The key that signs client assertions.",
        [field("PemKey", text(), "An unencrypted RSA key of 2048, 3072 or 4096 bits.")],
    );
    object(
        "ClientAssertion",
        "How the client proves itself to an OIDC provider, by RFC 7523.",
        [
            field("PrivateKey", key, "The key."),
            optional("KeyAlgorithm", one_of(&["RS256", "RS384", "RS512"]), "The signature; `RS256` by default."),
            optional("Audience", texts(), "The assertion's `aud`; by default `OIDCDiscoveryURL`."),
        ],
    )
}
