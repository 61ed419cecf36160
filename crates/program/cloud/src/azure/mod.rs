//! What calls to Azure need: an access token, or a signature with the key of a storage account.

mod login;
mod shared_key;

pub use self::login::Login;
pub(crate) use self::login::variable;
pub use self::shared_key::SharedKey;
