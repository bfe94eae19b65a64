//! Verifies a user's JWT, with jsonwebtoken over ring.

use holdfast_core::access::Claims;
use holdfast_core::error::{Error, Reason};
use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::signature::Verifier;
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind, Validation, signature};
use node_backend::request::unauthenticated;
use ring::{hmac, signature as schemes};
use serde_json::{Map, Value};

use crate::issuer::StoredIssuer;

/// How far an issuer's clock may be ahead of a node's. Expiry has no such allowance.
const NOT_BEFORE_LEEWAY_MS: u64 = 60_000;
/// As in OpenID Connect.
const SUBJECT_BYTES_MAX: usize = 255;
/// From OpenID Connect Back-Channel Logout 1.0, section 2.4.
const LOGOUT_EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";

/// What a valid token says.
pub struct Verified {
    /// They have one `sub`.
    pub claims: Claims,
    pub expires_unix_ms: u64,
}

/// Checks a token's signature, issuer, audience, subject and times. `Ok(None)`: this key did not sign it.
pub fn verify_jwt(
    token: &str,
    algorithm: Algorithm,
    key: &DecodingKey,
    issuer: &StoredIssuer,
    unix_ms: u64,
) -> Result<Option<Verified>, Error> {
    if CryptoProvider::try_get_default().is_none() {
        // Another thread may be first.
        let _ = RING.install_default();
    }
    let mut validation = Validation::new(algorithm);
    validation.set_required_spec_claims(&["iss", "aud", "sub"]);
    validation.set_issuer(&[&issuer.url]);
    validation.set_audience(&Vec::from_iter(issuer.audiences()));
    // The library would read the system's clock.
    validation.validate_exp = false;
    let claims: Map<String, Value> =
        match jsonwebtoken::decode(token, key, &validation).map_err(|error| error.into_kind()) {
            Ok(token) => token.claims,
            Err(ErrorKind::InvalidAudience) => {
                return Err(unauthenticated(format!("the token's audience is not {:?}", issuer.audience)));
            }
            Err(ErrorKind::MissingRequiredClaim(claim)) => {
                return Err(unauthenticated(format!("the token lacks the claim {claim}")));
            }
            Err(ErrorKind::InvalidClaimFormat(claim)) => {
                return Err(unauthenticated(format!("the token's claim {claim} is malformed")));
            }
            Err(_) => return Ok(None),
        };
    let in_ms = |seconds: &Value| seconds.as_f64().map(|seconds| (seconds * 1000.0) as u64);
    let expires_unix_ms =
        claims.get("exp").and_then(in_ms).ok_or_else(|| unauthenticated("the token lacks the claim exp"))?;
    if expires_unix_ms <= unix_ms {
        return Err(unauthenticated("the token has expired").because(Reason::Expired));
    }
    if claims.get("nbf").is_some_and(|nbf| in_ms(nbf).is_none_or(|nbf| nbf > unix_ms + NOT_BEFORE_LEEWAY_MS))
    {
        return Err(unauthenticated("the token is not valid yet"));
    }
    // It has the issuer, audience and subject of an ID token, and ends a session.
    if claims.get("events").is_some_and(|events| events.get(LOGOUT_EVENT).is_some()) {
        return Err(unauthenticated("the token is a logout token"));
    }
    let subject =
        claims.get("sub").and_then(Value::as_str).filter(|sub| (1..=SUBJECT_BYTES_MAX).contains(&sub.len()));
    subject.ok_or_else(|| unauthenticated("the token's claim sub must have 1 to 255 bytes"))?;
    Ok(Some(Verified { claims: user_claims(claims), expires_unix_ms }))
}

/// A token's claims as rules see them.
pub fn user_claims(object: Map<String, Value>) -> Claims {
    let mut claims = flatten_claims(object);
    // OAuth lists scopes in one text. Entra ID and Okta call them `scp`, and rules for the whole text still match.
    for (name, keeps_text) in [("scope", false), ("scp", true)] {
        if let Some(scopes) = claims.get_mut(name) {
            let text = scopes.join(" ");
            scopes.retain(|scope| keeps_text && scope.contains(' '));
            scopes.extend(text.split(' ').map(str::to_owned));
        }
    }
    claims
}

/// About the memory that they take.
pub fn claims_bytes(claims: &Claims) -> usize {
    let text = |text: &String| text.len() + 2 * size_of::<String>();
    claims.iter().map(|(name, values)| 2 * text(name) + values.iter().map(text).sum::<usize>()).sum()
}

/// See [`Claims`].
pub fn flatten_claims(object: Map<String, Value>) -> Claims {
    let text = |value| match value {
        Value::String(text) => Some(text),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        _ => None,
    };
    let mut claims = Claims::new();
    for (name, value) in object {
        match value {
            Value::Object(nested) if !nested.is_empty() && name.len() <= SUBJECT_BYTES_MAX => {
                claims.extend(flatten_claims(
                    nested.into_iter().map(|(inner, value)| (format!("{name}.{inner}"), value)).collect(),
                ));
            }
            Value::Array(values) => drop(claims.insert(name, values.into_iter().filter_map(text).collect())),
            value => drop(claims.insert(name, text(value).into_iter().collect())),
        }
    }
    claims
}

static RING: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
    verifier_factory: |algorithm, key| Ok(Box::new(RingVerifier(*algorithm, key.clone()))),
    key_utils: KeyUtils::new_unimplemented(),
};

struct RingVerifier(Algorithm, DecodingKey);

impl JwtVerifier for RingVerifier {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}

impl Verifier<Vec<u8>> for RingVerifier {
    fn verify(&self, message: &[u8], signed: &Vec<u8>) -> Result<(), signature::Error> {
        let Self(algorithm, key) = self;
        // Otherwise a public key could serve as an HMAC secret.
        if !key.family().algorithms().contains(algorithm) {
            return Err(signature::Error::new());
        }
        let bytes = key.try_get_as_bytes().unwrap_or_default();
        let mac = |scheme| hmac::verify(&hmac::Key::new(scheme, bytes), message, signed);
        let public = |scheme: &'static dyn schemes::VerificationAlgorithm| {
            schemes::UnparsedPublicKey::new(scheme, bytes).verify(message, signed)
        };
        let rsa = |scheme: &'static schemes::RsaParameters| match key.kind() {
            // Some issuers publish the modulus with a sign byte.
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                schemes::RsaPublicKeyComponents { n: n.strip_prefix(&[0]).unwrap_or(n), e: &e[..] }
                    .verify(scheme, message, signed)
            }
            _ => public(scheme),
        };
        let verified = match algorithm {
            Algorithm::HS256 => mac(hmac::HMAC_SHA256),
            Algorithm::HS384 => mac(hmac::HMAC_SHA384),
            Algorithm::HS512 => mac(hmac::HMAC_SHA512),
            Algorithm::RS256 => rsa(&schemes::RSA_PKCS1_2048_8192_SHA256),
            Algorithm::RS384 => rsa(&schemes::RSA_PKCS1_2048_8192_SHA384),
            Algorithm::RS512 => rsa(&schemes::RSA_PKCS1_2048_8192_SHA512),
            Algorithm::PS256 => rsa(&schemes::RSA_PSS_2048_8192_SHA256),
            Algorithm::PS384 => rsa(&schemes::RSA_PSS_2048_8192_SHA384),
            Algorithm::PS512 => rsa(&schemes::RSA_PSS_2048_8192_SHA512),
            Algorithm::ES256 => public(&schemes::ECDSA_P256_SHA256_FIXED),
            Algorithm::ES384 => public(&schemes::ECDSA_P384_SHA384_FIXED),
            Algorithm::EdDSA => public(&schemes::ED25519),
            _ => Err(ring::error::Unspecified),
        };
        verified.map_err(|_| signature::Error::new())
    }
}
