//! The NegotiateFlags (MS-NLMP §2.2.2.5) that are relevant to a server.

/// The capability flags that appear in all three messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NegotiateFlags(pub(crate) u32);

impl NegotiateFlags {
    pub(crate) const UNICODE: Self = Self(0x0000_0001);
    pub(crate) const OEM: Self = Self(0x0000_0002);
    pub(crate) const REQUEST_TARGET: Self = Self(0x0000_0004);
    pub(crate) const SIGN: Self = Self(0x0000_0010);
    pub(crate) const SEAL: Self = Self(0x0000_0020);
    pub(crate) const NTLM: Self = Self(0x0000_0200);
    pub(crate) const ANONYMOUS: Self = Self(0x0000_0800);
    pub(crate) const ALWAYS_SIGN: Self = Self(0x0000_8000);
    pub(crate) const TARGET_TYPE_DOMAIN: Self = Self(0x0001_0000);
    pub(crate) const TARGET_TYPE_SERVER: Self = Self(0x0002_0000);
    pub(crate) const EXTENDED_SESSION_SECURITY: Self = Self(0x0008_0000);
    pub(crate) const TARGET_INFO: Self = Self(0x0080_0000);
    pub(crate) const VERSION: Self = Self(0x0200_0000);
    pub(crate) const KEY_128: Self = Self(0x2000_0000);
    pub(crate) const KEY_EXCHANGE: Self = Self(0x4000_0000);
    pub(crate) const KEY_56: Self = Self(0x8000_0000);

    /// The flags that the server grants if the client requests them.
    const GRANTED: Self = Self(
        Self::SIGN.0
            | Self::SEAL.0
            | Self::ALWAYS_SIGN.0
            | Self::EXTENDED_SESSION_SECURITY.0
            | Self::VERSION.0
            | Self::KEY_128.0
            | Self::KEY_EXCHANGE.0
            | Self::KEY_56.0,
    );

    pub(crate) fn has(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    pub(crate) fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns the flags of the CHALLENGE for a client that requested these flags.
    pub(crate) fn challenge(self, member: bool) -> Self {
        let text = if self.has(Self::UNICODE) { Self::UNICODE } else { Self::OEM };
        let target = if member { Self::TARGET_TYPE_DOMAIN } else { Self::TARGET_TYPE_SERVER };
        Self(self.0 & Self::GRANTED.0)
            .with(text)
            .with(target)
            .with(Self::REQUEST_TARGET)
            .with(Self::NTLM)
            .with(Self::TARGET_INFO)
    }
}
