//! `acl token`.

use quorate_api::acl::{ExpandedToken, Link, Token};
use serde_json::json;

use super::grants::{self, Grant, Grants, merge};
use super::routes::{POLICY, ROLE, Routes, TOKEN};
use super::show::Printer;
use super::token_text::{Listed, Named};
use crate::command::output::{Failure, replace_if_given, require};
use crate::flags::{
    AppendFlags, GrantList, TokenCloneFlags, TokenCommand, TokenCreateFlags, TokenDeleteFlags, TokenReadFlags,
    TokenUpdateFlags,
};

const NO_ID: &str = "Must specify the -id parameter";
const NO_ID_TO_UPDATE: &str = "Cannot update a token without specifying the -id parameter";
const NO_GRANTS: &str = "Cannot create a token without specifying -policy-name, -policy-id, -role-name, -role-id, \
    -service-identity, or -node-identity at least once";

pub(super) async fn run(command: TokenCommand) -> Result<(), Failure> {
    match command {
        TokenCommand::Create(flags) => create(*flags).await,
        TokenCommand::Read(flags) => read(flags).await,
        TokenCommand::Update(flags) => update(*flags).await,
        TokenCommand::Clone(flags) => clone(flags).await,
        TokenCommand::Delete(flags) => delete(flags).await,
        TokenCommand::List(flags) => super::list::<Named<Listed>>(flags, TOKEN.list, "token").await,
    }
}

async fn create(flags: TokenCreateFlags) -> Result<(), Failure> {
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.agent).await?;
    let grants = Grants::of(&flags.grants, &routes).await?;
    let roles = grants::links(&routes, &ROLE, &flags.roles.role_name, &flags.roles.role_id).await?;
    if grants.is_empty() && roles.is_empty() {
        return Err(Failure::new(NO_GRANTS));
    }
    let token = Token {
        accessor_id: flags.accessor,
        secret_id: flags.secret,
        description: flags.description,
        policies: grants.policies,
        roles,
        service_identities: grants.services,
        node_identities: grants.nodes,
        templated_policies: grants.templates,
        local: flags.local == Some(true),
        expiration_ttl: flags.expires_ttl.unwrap_or_default(),
        ..Token::default()
    };
    printer
        .one::<Named<Token>>(&routes.put("acl/token", &token).await.map_err(Failure::of("Failed to create new token"))?)
}

async fn read(flags: TokenReadFlags) -> Result<(), Failure> {
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.agent).await?;
    let is_expanded = flags.expanded == Some(true);
    if flags.own == Some(true) {
        if is_expanded {
            return Err(Failure::new(
                "Cannot use both -expanded and -self. Instead, use -expanded and -id=<accessor id>.",
            ));
        }
        return printer.one::<Named<Token>>(
            &routes.get("acl/token/self", &[]).await.map_err(Failure::of("Error reading token"))?,
        );
    }
    require(&flags.which.id, NO_ID)?;
    let id = routes.id(&TOKEN, &flags.which.id).await?;
    let route = format!("acl/token/{id}");
    let failed = format!("Error reading token {id:?}");
    if is_expanded {
        printer.one::<Named<ExpandedToken>>(
            &routes.get(&route, &[("expanded", "true")]).await.map_err(Failure::of(&failed))?,
        )
    } else {
        printer.one::<Named<Token>>(&routes.get(&route, &[]).await.map_err(Failure::of(&failed))?)
    }
}

async fn update(flags: TokenUpdateFlags) -> Result<(), Failure> {
    require(&flags.which.id, NO_ID_TO_UPDATE)?;
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.agent).await?;
    let id = routes.id(&TOKEN, &flags.which.id).await?;
    let route = format!("acl/token/{id}");
    let mut named: Named<Token> =
        routes.get(&route, &[]).await.map_err(Failure::of("Error when retrieving current token"))?;
    let token = &mut named.token;
    if flags.upgrade_legacy == Some(true) {
        require(&std::mem::take(&mut token.rules), "Can't use -upgrade-legacy on a non-legacy token")?;
    }
    replace_if_given(&mut token.description, &flags.description);
    let names_list = regrant(token, &flags, &routes).await?;
    // In Consul 1.13, this revokes everything. A script that expects that must not seem to succeed.
    if !names_list && flags.description.is_none() && flags.upgrade_legacy != Some(true) {
        return Err(Failure::new("No flag names a change. To take everything from the token, use -no-merge"));
    }
    let updated = routes.put(&route, &named).await;
    printer.one::<Named<Token>>(&updated.map_err(Failure::of(&format!("Failed to update token {id}")))?)
}

/// Changes the lists that the flags name, and returns whether they name any.
async fn regrant(token: &mut Token, flags: &TokenUpdateFlags, routes: &Routes) -> Result<bool, Failure> {
    let given = Grants::of(&flags.grants, routes).await?;
    let roles = grants::links(routes, &ROLE, &flags.roles.role_name, &flags.roles.role_id).await?;
    let (appended, appended_roles) = appended(&flags.append, routes).await?;
    let kept = |list, merge| match merge {
        Some(true) => Kept::Always,
        Some(false) => Kept::Never,
        None if flags.no_merge == Some(true) || flags.clear.contains(&list) => Kept::Never,
        // `-templated-policy` adds one.
        None if list == GrantList::TemplatedPolicies => Kept::Always,
        None => Kept::UnlessGiven,
    };
    // A file replaces the templated policies, even if it has none.
    let merge_templates = (!flags.grants.templated_policy_file.is_empty()).then_some(false);
    let named = [
        kept(GrantList::Policies, flags.merge_policies).apply(&mut token.policies, given.policies, appended.policies),
        kept(GrantList::Roles, flags.merge_roles).apply(&mut token.roles, roles, appended_roles),
        kept(GrantList::ServiceIdentities, flags.merge_service_identities).apply(
            &mut token.service_identities,
            given.services,
            appended.services,
        ),
        kept(GrantList::NodeIdentities, flags.merge_node_identities).apply(
            &mut token.node_identities,
            given.nodes,
            appended.nodes,
        ),
        kept(GrantList::TemplatedPolicies, merge_templates).apply(
            &mut token.templated_policies,
            given.templates,
            appended.templates,
        ),
        !flags.append.append_templated_policy_file.is_empty(),
    ];
    Ok(named.contains(&true))
}

/// What the `-append` flags add, and the roles among it.
async fn appended(flags: &AppendFlags, routes: &Routes) -> Result<(Grants, Vec<Link>), Failure> {
    let grants = Grants {
        policies: grants::links(routes, &POLICY, &flags.append_policy_name, &flags.append_policy_id).await?,
        services: grants::services(&flags.append_service_identity)?,
        nodes: grants::nodes(&flags.append_node_identity)?,
        templates: grants::templates_in(&flags.append_templated_policy_file)?,
    };
    Ok((grants, grants::links(routes, &ROLE, &flags.append_role_name, &flags.append_role_id).await?))
}

/// When an update keeps what one of a token's lists has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kept {
    Always,
    UnlessGiven,
    Never,
}

impl Kept {
    /// Returns whether the update names this list.
    fn apply<T: Grant>(self, list: &mut Vec<T>, given: Vec<T>, appended: Vec<T>) -> bool {
        let is_named = self == Self::Never || !given.is_empty() || !appended.is_empty();
        if self == Self::Always || (self == Self::UnlessGiven && given.is_empty()) {
            merge(list, given);
        } else {
            *list = given;
        }
        merge(list, appended);
        is_named
    }
}

async fn clone(flags: TokenCloneFlags) -> Result<(), Failure> {
    require(&flags.which.id, NO_ID_TO_UPDATE)?;
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.agent).await?;
    let id = routes.id(&TOKEN, &flags.which.id).await?;
    let cloned = routes.put(&format!("acl/token/{id}/clone"), &json!({"Description": flags.description})).await;
    printer.one::<Named<Token>>(&cloned.map_err(Failure::of("Error cloning token"))?)
}

async fn delete(flags: TokenDeleteFlags) -> Result<(), Failure> {
    require(&flags.which.id, NO_ID)?;
    let routes = Routes::of(&flags.agent).await?;
    routes.delete("Token", "acl/token", &routes.id(&TOKEN, &flags.which.id).await?).await
}
