//! The server's side of SCRAM (RFC 5802) as Kafka speaks it: without `SASLprep` and without channel
//! binding. Derives keys and checks proofs; never knows where a credential is stored.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ring::{digest, hmac, pbkdf2};
use subtle::ConstantTimeEq as _;
use waymark_node_state::access::{Credential, Mechanism};

/// The rounds of PBKDF2 that Kafka's clients accept. A node chooses the most.
pub const ITERATIONS: std::ops::RangeInclusive<u32> = 4_096..=16_384;

fn algorithms(mechanism: Mechanism) -> (pbkdf2::Algorithm, hmac::Algorithm) {
    match mechanism {
        Mechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256),
        Mechanism::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, hmac::HMAC_SHA512),
    }
}

fn sign(mechanism: Mechanism, key: &[u8], text: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(algorithms(mechanism).1, key), text.as_bytes())
}

fn hash(mechanism: Mechanism, bytes: &[u8]) -> digest::Digest {
    digest::digest(algorithms(mechanism).1.digest_algorithm(), bytes)
}

/// Derives the keys from a salted password, which is as good as the password and is never stored.
#[must_use]
pub fn credential_from_salted(
    mechanism: Mechanism,
    salted: &[u8],
    salt: &[u8],
    iterations: u32,
) -> Credential {
    let client_key = sign(mechanism, salted, "Client Key");
    Credential {
        iterations,
        salt: Bytes::copy_from_slice(salt),
        stored_key: Bytes::copy_from_slice(hash(mechanism, client_key.as_ref()).as_ref()),
        server_key: Bytes::copy_from_slice(sign(mechanism, salted, "Server Key").as_ref()),
    }
}

/// Derives the keys from a password, which takes milliseconds.
pub(super) fn derive(
    mechanism: Mechanism,
    password: &str,
    salt: &[u8],
    iterations: u32,
) -> Credential {
    let (algorithm, signing) = algorithms(mechanism);
    let mut salted = vec![0; signing.digest_algorithm().output_len()];
    let rounds = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    pbkdf2::derive(algorithm, rounds, salt, password.as_bytes(), &mut salted);
    credential_from_salted(mechanism, &salted, salt, iterations)
}

/// Returns the stored key that a password has with the salt and the iterations of `like`.
pub(super) fn stored_key_of(mechanism: Mechanism, like: &Credential, password: &str) -> Bytes {
    derive(mechanism, password, &like.salt, like.iterations).stored_key
}

pub(super) fn is_password_of(mechanism: Mechanism, stored: &Credential, password: &str) -> bool {
    stored_key_of(mechanism, stored, password).ct_eq(&stored.stored_key).into()
}

/// A client's first message.
#[derive(Debug)]
pub(super) struct ClientFirst {
    pub(super) user: String,
    /// The part about channel binding and the authorization id, and the rest.
    header: String,
    bare: String,
    nonce: String,
}

impl ClientFirst {
    /// Returns `None` if the message is malformed, or asks to act as another user.
    pub(super) fn read(message: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(message).ok()?;
        let (acts_as, bare) = text.strip_prefix(['n', 'y'])?.strip_prefix(',')?.split_once(',')?;
        let mut fields = bare.split(',');
        let user = fields.next()?.strip_prefix("n=")?;
        let nonce = fields.next()?.strip_prefix("r=").filter(|nonce| !nonce.is_empty())?;
        (acts_as.is_empty() || acts_as.strip_prefix("a=") == Some(user)).then(|| Self {
            user: user.replace("=2C", ",").replace("=3D", "="),
            header: text[..text.len() - bare.len()].to_owned(),
            bare: bare.to_owned(),
            nonce: nonce.to_owned(),
        })
    }
}

/// An exchange that waits for the client's proof.
#[derive(Debug)]
pub struct ScramExchange {
    pub(super) mechanism: Mechanism,
    pub(super) credential: Credential,
    /// The keys of the user's old passwords, which have the same salt and iterations.
    pub(super) old: Vec<Credential>,
    pub(super) first: ClientFirst,
    /// The nonces of the client and of the server.
    nonce: String,
}

impl ScramExchange {
    pub(super) fn new(
        mechanism: Mechanism,
        credential: Credential,
        first: ClientFirst,
        own_nonce: &str,
    ) -> Self {
        let nonce = format!("{}{own_nonce}", first.nonce);
        Self { mechanism, credential, old: Vec::new(), first, nonce }
    }

    /// Returns the server's first message.
    #[must_use]
    pub fn challenge(&self) -> String {
        let Credential { salt, iterations, .. } = &self.credential;
        format!("r={},s={},i={iterations}", self.nonce, STANDARD.encode(salt))
    }

    /// Returns the keys of the password that a client's message proves, and the server's answer.
    pub(super) fn verify(&self, message: &[u8]) -> Option<(&Credential, String)> {
        let (signed, proof) = std::str::from_utf8(message).ok()?.rsplit_once(",p=")?;
        let mut fields = signed.split(',');
        let header = STANDARD.decode(fields.next()?.strip_prefix("c=")?).ok()?;
        let nonce = fields.next()?.strip_prefix("r=")?;
        // librdkafka before 2.6.1 repeats its own part in front.
        let is_ours =
            nonce == self.nonce || nonce.strip_prefix(&self.first.nonce) == Some(&self.nonce);
        if header != self.first.header.as_bytes() || !is_ours {
            return None;
        }
        let exchanged = format!("{},{},{signed}", self.first.bare, self.challenge());
        let proof = STANDARD.decode(proof).ok()?;
        let is_proved = |Credential { stored_key, .. }: &&Credential| {
            let signature = sign(self.mechanism, stored_key, &exchanged);
            let client_key: Vec<u8> =
                proof.iter().zip(signature.as_ref()).map(|(a, b)| a ^ b).collect();
            let matches = hash(self.mechanism, &client_key).as_ref().ct_eq(stored_key);
            proof.len() == stored_key.len() && bool::from(matches)
        };
        let proved = std::iter::once(&self.credential).chain(&self.old).find(is_proved)?;
        // The client checks the signature with the password that it has.
        let signature = sign(self.mechanism, &proved.server_key, &exchanged);
        Some((proved, format!("v={}", STANDARD.encode(signature))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: &str = "rOprNGfwEbeRWgbNEkqO";
    const SERVER: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";

    fn salt() -> Vec<u8> {
        STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap()
    }

    /// The example of RFC 7677.
    fn exchange() -> ScramExchange {
        let credential = derive(Mechanism::Sha256, "pencil", &salt(), 4_096);
        let first = ClientFirst::read(format!("n,,n=user,r={CLIENT}").as_bytes()).unwrap();
        ScramExchange::new(Mechanism::Sha256, credential, first, SERVER)
    }

    /// Returns the last message of a client that knows the password and sends this nonce.
    fn proof_with(nonce: &str) -> String {
        let (mut salted, rounds) = ([0; 32], NonZeroU32::new(4_096).unwrap());
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, rounds, &salt(), b"pencil", &mut salted);
        let (exchange, signed) = (exchange(), format!("c=biws,r={nonce}"));
        let exchanged = format!("{},{},{signed}", exchange.first.bare, exchange.challenge());
        let signature = sign(Mechanism::Sha256, &exchange.credential.stored_key, &exchanged);
        let key = sign(Mechanism::Sha256, &salted, "Client Key");
        let proof: Vec<u8> =
            key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b).collect();
        format!("{signed},p={}", STANDARD.encode(proof))
    }

    #[test]
    fn the_example_of_the_rfc_succeeds_and_another_proof_fails() {
        let last =
            format!("c=biws,r={CLIENT}{SERVER},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
        let answer = exchange().verify(last.as_bytes()).map(|(_, answer)| answer);
        assert_eq!(answer.as_deref(), Some("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
        assert_eq!(exchange().verify(last.replace("dHzb", "dHzc").as_bytes()), None);
    }

    #[test]
    fn an_old_password_gets_the_signature_of_its_own_key() {
        let last = proof_with(&format!("{CLIENT}{SERVER}"));
        let answer = |of: &ScramExchange| of.verify(last.as_bytes()).map(|(_, answer)| answer);
        let (expected, mut rotated) = (answer(&exchange()), exchange());
        let new = derive(Mechanism::Sha256, "ball pen", &salt(), 4_096);
        let old = std::mem::replace(&mut rotated.credential, new);
        assert_eq!(answer(&rotated), None);
        rotated.old.push(old);
        assert_eq!(answer(&rotated), expected);
    }

    #[test]
    fn only_the_nonce_of_this_exchange_passes() {
        let passes = |nonce: &str| exchange().verify(proof_with(nonce).as_bytes()).is_some();
        assert!(
            passes(&format!("{CLIENT}{SERVER}")) && passes(&format!("{CLIENT}{CLIENT}{SERVER}"))
        );
        assert!(!passes(CLIENT) && !passes(&format!("x{CLIENT}{SERVER}")));
    }

    #[test]
    fn a_first_message_names_one_user_and_no_bytes_cause_a_panic() {
        let user = |text: &str| ClientFirst::read(text.as_bytes()).map(|first| first.user);
        assert_eq!(user("n,a=a=2Cb=3D,n=a=2Cb=3D,r=x,ext=1").as_deref(), Some("a,b="));
        assert_eq!([user("n,a=admin,n=a,r=x"), user("p=tls-unique,,n=a,r=x")], [None, None]);
        let exchange = exchange();
        waymark_fuzzing::check!().for_each(|bytes: &[u8]| {
            drop(ClientFirst::read(&[b"n,", bytes].concat()));
            assert_eq!(exchange.verify(&[b"c=biws,r=", bytes].concat()), None);
        });
    }
}
