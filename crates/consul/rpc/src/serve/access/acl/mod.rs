//! The methods of `ACL`, except those of replication.

mod entries;
mod legacy;
pub(crate) mod portable;
mod read;
mod resolve;
mod write;

pub(crate) use self::entries::{entry_fields, stub_fields};
pub(crate) use self::read::{TokenList, policies, roles, tokens};
use crate::serve::method::{Method, methods};

pub(crate) const METHODS: &[Method] = methods! {
    "ACL.TokenRead" ["TokenID", "TokenIDType", "Expanded"] => read::token,
    "ACL.PolicyRead" ["PolicyID", "PolicyName"] => read::policy,
    "ACL.RoleRead" ["RoleID", "RoleName"] => read::role,
    "ACL.AuthMethodRead" ["AuthMethodName"] => read::auth_method,
    "ACL.AuthMethodList" [] => read::auth_methods,
    "ACL.BindingRuleRead" ["BindingRuleID"] => read::binding_rule,
    "ACL.BindingRuleList" ["AuthMethod"] => read::binding_rules,
    "ACL.PolicyResolve" ["PolicyIDs"] => resolve::policies,
    "ACL.RoleResolve" ["RoleIDs"] => resolve::roles,
    "ACL.Authorize" ["Requests"] => resolve::authorize,
    "ACL.BootstrapTokens" [] => write::bootstrap,
    "ACL.TokenSet" ["ACLToken", "Create"] => write::token,
    "ACL.TokenClone" ["ACLToken"] and ["Create"] => write::clone_token,
    "ACL.TokenDelete" ["TokenID"] => write::delete_token,
    "ACL.PolicySet" ["Policy"] => write::policy,
    "ACL.PolicyDelete" ["PolicyID"] => write::delete_policy,
    "ACL.RoleSet" ["Role"] => write::role,
    "ACL.RoleDelete" ["RoleID"] => write::delete_role,
    "ACL.AuthMethodSet" ["AuthMethod"] => write::auth_method,
    "ACL.AuthMethodDelete" ["AuthMethodName"] => write::delete_auth_method,
    "ACL.BindingRuleSet" ["BindingRule"] => write::binding_rule,
    "ACL.BindingRuleDelete" ["BindingRuleID"] => write::delete_binding_rule,
    "ACL.Login" ["Auth"] => write::log_in,
    "ACL.Logout" [] => write::log_out,
    "ACL.GetPolicy" ["ACL"] and ["ETag"] => legacy::policy,
    "ACL.Bootstrap" [] => legacy::refuse,
    "ACL.Apply" [] and ["Op", "ACL"] => legacy::refuse,
    "ACL.Get" [] and ["ACL"] => legacy::refuse,
    "ACL.List" [] => legacy::refuse,
};
