//! Clients for the mechanisms that need only one or two messages.

use anyhow::{Result, bail};

use super::Client;

/// PLAIN (RFC 4616).
pub struct Plain {
    /// The authorization identity, which may be empty.
    pub authzid: String,
    pub name: String,
    pub password: String,
}

impl Client for Plain {
    fn first(&mut self) -> Result<Option<Vec<u8>>> {
        Ok(Some(format!("{}\0{}\0{}", self.authzid, self.name, self.password).into_bytes()))
    }

    fn next(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        bail!("PLAIN has one message")
    }
}

/// Basic (RFC 7617).
pub struct Basic {
    pub name: String,
    pub password: String,
}

impl Client for Basic {
    fn first(&mut self) -> Result<Option<Vec<u8>>> {
        Ok(Some(format!("{}:{}", self.name, self.password).into_bytes()))
    }

    fn next(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        bail!("Basic has one message")
    }
}

/// LOGIN (draft-murchison-sasl-login).
pub struct Login {
    pub name: String,
    pub password: String,
}

impl Client for Login {
    fn first(&mut self) -> Result<Option<Vec<u8>>> {
        Ok(None)
    }

    fn next(&mut self, challenge: &[u8]) -> Result<Vec<u8>> {
        match challenge {
            b"Username:" => Ok(self.name.clone().into_bytes()),
            b"Password:" => Ok(self.password.clone().into_bytes()),
            other => bail!("LOGIN was asked for {}", String::from_utf8_lossy(other)),
        }
    }
}

/// EXTERNAL (RFC 4422 appendix A). The TLS handshake authenticates the client.
pub struct External {
    /// The authorization identity, which may be empty.
    pub authzid: String,
}

impl Client for External {
    fn first(&mut self) -> Result<Option<Vec<u8>>> {
        Ok(Some(self.authzid.clone().into_bytes()))
    }

    /// Repeats the identity, because some protocols cannot distinguish an empty initial response
    /// from an absent one.
    fn next(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(self.authzid.clone().into_bytes())
    }
}

/// OAUTHBEARER (RFC 7628).
pub struct Bearer {
    pub token: String,
}

impl Client for Bearer {
    fn first(&mut self) -> Result<Option<Vec<u8>>> {
        Ok(Some(format!("n,,\x01auth=Bearer {}\x01\x01", self.token).into_bytes()))
    }

    fn next(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(vec![1])
    }
}
