//! Bad tokens, every signature scheme, and an issuer that rotates its keys or is unreachable.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use super::*;
use crate::scene::play;

const LISTING: &str = "/o/b?prefix=users/alice/";

/// Signs with Node.js, as an app would: the JWK, the PEM and a token.
const SIGNER: &str = r#"
const crypto = require("node:crypto"), [alg, iss] = process.argv.slice(1), bits = alg.slice(2);
const type = { RS: "rsa", PS: "rsa", ES: "ec", Ed: "ed25519" }[alg.slice(0, 2)];
const pair = crypto.generateKeyPairSync(type, { modulusLength: 2048, namedCurve: `P-${bits}` });
const text = [{ alg, kid: alg }, { iss, aud: ["other", "holdfast"], sub: "alice", exp: Date.now() / 1000 + 600 }]
  .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
const pss = alg[0] === "P" && { padding: crypto.constants.RSA_PKCS1_PSS_PADDING, saltLength: bits / 8 };
const key = { key: pair.privateKey, dsaEncoding: "ieee-p1363", ...pss };
const signature = crypto.sign(alg === "EdDSA" ? null : `sha${bits}`, Buffer.from(text), key).toString("base64url");
const jwk = { ...pair.publicKey.export({ format: "jwk" }), kid: alg };
console.log(JSON.stringify([jwk, pair.publicKey.export({ type: "spki", format: "pem" }), `${text}.${signature}`]));
"#;

fn new_key(algorithm: &str, issuer: &str) -> (Value, String, String) {
    serde_json::from_str(&run(Command::new("node").args(["-e", SIGNER, algorithm, issuer]))).unwrap()
}

#[track_caller]
fn assert_refused(bed: &Bed, token: &str, status: u16, cause: &str) {
    let answer = bed.ask(token, "GET", LISTING, &[], b"");
    assert!(answer.status == status && answer.text().contains(cause), "{cause}: {}", answer.text());
}

#[test]
fn a_bad_token_is_refused_with_its_cause() {
    play(async {
        let bed = Bed::start(1, OWN_FOLDER, &[]).await;
        let with = |changes| signed("HS256", APP_SECRET, &changes);
        let unsigned = signed("none", "", &json!({})).rsplit_once('.').unwrap().0.to_owned() + ".";
        for (token, cause) in [
            (signed("HS256", "another secret", &json!({})), "signature"),
            (unsigned, "not a signed JWT"),
            (signed("RS256", APP_SECRET, &json!({})), "algorithm"),
            (with(json!({ "exp": now_s() - 1 })), "expired"),
            (with(json!({ "exp": null })), "claim exp"),
            (with(json!({ "nbf": now_s() + 300 })), "not valid yet"),
            (with(json!({ "aud": "other" })), "audience"),
            (with(json!({ "aud": null })), "claim aud"),
            (with(json!({ "aud": 1 })), "aud"),
            (with(json!({ "iss": "other" })), "issuer"),
            (with(json!({ "sub": "" })), "claim sub"),
            (with(json!({ "big": "x".repeat(19_000) })), "longer than 24576"),
            (format!("hfk_root_{}", "0".repeat(64)), "access key"),
        ] {
            assert_refused(&bed, &token, 401, cause);
        }
        assert_refused(&bed, &jwt("alice/"), 403, "%2F");
        assert_eq!(bed.ask(&jwt("alice/x"), "PUT", "/o/b/users/alice%252Fx/file", &[], b"").status, 200);
        assert_eq!(
            bed.ask("", "GET", &format!("/o/b/users/alice/x?token={}", jwt("alice")), &[], b"").status,
            401
        );

        // A token that the node has accepted, and so cached, expires too.
        let accepted = [2, 8, 64].into_iter().find_map(|lifetime_s| {
            let exp = now_s() + lifetime_s;
            let token = with(json!({ "exp": exp }));
            let answer = bed.ask(&token, "GET", LISTING, &[], b"");
            assert!(answer.status == 200 || now_s() >= exp, "refused before it expired: {}", answer.text());
            (answer.status == 200).then_some((token, exp))
        });
        let (brief, exp) = accepted.expect("a token is valid until it expires");
        tokio::time::sleep(std::time::Duration::from_secs(exp.saturating_sub(now_s()))).await;
        assert_refused(&bed, &brief, 401, "expired");
    });
}

#[test]
fn an_app_signs_with_its_own_key() {
    play(async {
        let bed = Bed::start(1, OWN_FOLDER, &[]).await;
        for algorithm in ["RS256", "ES256", "EdDSA"] {
            let (_, pem, token) = new_key(algorithm, "app");
            bed.admin
                .set_issuer(Issuer {
                    url: "app".into(),
                    audience: "holdfast".into(),
                    public_key: pem.clone(),
                    ..Issuer::default()
                })
                .await
                .unwrap();
            assert_eq!(bed.ask(&token, "GET", LISTING, &[], b"").status, 200, "{algorithm}");
            assert_refused(&bed, &new_key(algorithm, "app").2, 401, "signature");
            assert_refused(&bed, &signed("HS256", &pem, &json!({})), 401, "algorithm");
        }
    });
}

#[test]
fn entra_ids_tokens_are_understood() {
    play(async {
        let rule = |prefix, claims| {
            format!("[[allow]]\nprefix = '{prefix}'\nverbs = ['read']\nclaims = {{ {claims} }}\n")
        };
        let rules =
            [rule("{groups}/", "scp = 'b'"), rule("whole/", "scp = 'a b'"), rule("other/", "scp = 'c'")];
        let bed = Bed::start(1, &rules.concat(), &[]).await;
        let groups: Vec<_> = (0..200).map(|number| format!("{number:036}")).collect();
        let token = signed("HS256", APP_SECRET, &json!({ "scp": "a b", "groups": groups }));
        assert!(token.len() > 10_000);
        let status = |folder: &str| bed.ask(&token, "GET", &format!("/o/b/{folder}/x"), &[], b"").status;
        assert_eq!([&groups[199], "whole", "other"].map(status), [404, 404, 403]);
        let head = client(bed.cluster.urls(), &token).head("b", "whole/x").await;
        assert_eq!(code(head), Some(Code::NotFound), "over HTTP/2");
    });
}

#[test]
fn tokens_with_large_claims_leave_little_in_memory() {
    play(async {
        let bed = Bed::start(1, OWN_FOLDER, &[]).await;
        let resident_kib = || {
            let status =
                std::fs::read_to_string(format!("/proc/{}/status", bed.cluster.nodes[0].id())).unwrap();
            let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
            line.trim_end_matches("kB").trim().parse::<u64>().unwrap()
        };
        let members: serde_json::Map<_, _> = (0..740).map(|number| (number.to_string(), 1.into())).collect();
        let before = resident_kib();
        for number in 0..500 {
            let token = signed("HS256", APP_SECRET, &json!({ "jti": number, "n".repeat(240): members }));
            assert_eq!(bed.ask(&token, "GET", LISTING, &[], b"").status, 200);
        }
        assert!(resident_kib() < before + (64 << 10), "{before} KiB, then {}", resident_kib());
    });
}

#[test]
fn a_key_verifies_only_what_its_jwk_allows() {
    play(async {
        let bed = Bed::start(1, OWN_FOLDER, &[]).await;
        let (jwk, _, token) = new_key("RS256", "app");
        let set = async |changes: Value, algorithms: &[&str]| {
            let mut key = jwk.clone();
            key.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
            let (public_key, algorithms) = (
                json!({ "keys": [key] }).to_string(),
                algorithms.iter().map(|name| (*name).into()).collect(),
            );
            let issuer = Issuer {
                url: "app".into(),
                audience: "holdfast".into(),
                public_key,
                algorithms,
                ..Issuer::default()
            };
            bed.admin.set_issuer(issuer).await.map_err(|error| error.message().to_owned())
        };
        let p521 = json!({ "kty": "EC", "crv": "P-521", "x": "AA", "y": "AA" });
        for unusable in [json!({ "n": "AQAB" }), json!({ "use": "enc" }), json!({ "alg": "RSA-OAEP" }), p521]
        {
            assert!(
                set(unusable.clone(), &[]).await.unwrap_err().contains("no usable signing key"),
                "{unusable}"
            );
        }
        assert!(set(json!({}), &["ES256"]).await.unwrap_err().contains("no usable signing key"));
        set(json!({ "alg": "PS256" }), &[]).await.unwrap();
        assert_refused(&bed, &token, 401, "no key of its issuer for RS256");
        set(json!({ "alg": "RS256" }), &[]).await.unwrap();
        assert_eq!(bed.ask(&token, "GET", LISTING, &[], b"").status, 200);
    });
}

/// Serves discovery and these keys at every path, or 503 for `None`.
fn publish(keys: Arc<Mutex<Option<Vec<Value>>>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let issuer = url.clone();
    std::thread::spawn(move || {
        for mut connection in listener.incoming().flatten() {
            BufReader::new(&connection).lines().map_while(Result::ok).find(String::is_empty);
            let keys = keys.lock().unwrap();
            let body = json!({ "issuer": issuer, "jwks_uri": issuer, "keys": *keys });
            drop(write!(connection, "HTTP/1.0 {} -\r\n\r\n{body}", if keys.is_none() { 503 } else { 200 }));
        }
    });
    url
}

#[test]
fn keys_rotate_and_outlast_an_unreachable_issuer() {
    play(async {
        let (bed, keys) = (Bed::start(1, OWN_FOLDER, &[]).await, Arc::default());
        let url = publish(Arc::clone(&keys));
        let issuer = Issuer { url: url.clone(), audience: "holdfast".into(), ..Issuer::default() };
        assert!(bed.admin.set_issuer(issuer.clone()).await.unwrap_err().message().contains("503"));
        let all = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"]
            .map(|algorithm| new_key(algorithm, &url));
        let (old, new) = all.split_at(2);
        let offer = |offered: &[(Value, String, String)]| {
            *keys.lock().unwrap() = Some(offered.iter().map(|key| key.0.clone()).collect());
        };
        let status = |token| bed.ask(token, "GET", LISTING, &[], b"").status;
        offer(old);
        bed.admin.set_issuer(issuer).await.unwrap();
        assert_eq!(status(&old[0].2), 200);
        offer(new);
        assert_eq!(status(&new[0].2), 200);
        assert_refused(&bed, &old[1].2, 401, "no key");
        *keys.lock().unwrap() = None;
        assert_refused(&bed, &old[1].2, 503, "issuer is unreachable");
        let (withdrawn, kept) = new.split_last().unwrap();
        for (jwk, _, token) in kept {
            assert_eq!(status(token), 200, "{}", jwk["kid"]);
        }
        // The unknown key has the set fetched now, and not in five minutes.
        offer(&[]);
        assert_refused(&bed, &old[1].2, 401, "no key");
        assert_refused(&bed, &withdrawn.2, 401, "no key");
    });
}
