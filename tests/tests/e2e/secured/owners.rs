//! Objects' owners, and rules that cover only the caller's own objects.

use holdfast::{Condition, DeleteOptions, ListOptions, MetadataChange, PutOptions, SignOptions, Verb};

use super::*;
use crate::scene::play;

const MEMBERS: &str = "[[allow]]\nprefix = 'team/'\nverbs = ['read', 'list', 'create']\n\
    [[allow]]\nprefix = 'team/'\nverbs = ['replace', 'delete']\nowner = true\n\
    [[allow]]\nprefix = 'drafts/'\nverbs = ['read', 'create', 'replace', 'delete']\nowner = true\n\
    [[allow]]\nprefix = 'team/'\nverbs = ['read']\nanonymous = true\n";
const FORBIDDEN: Option<Code> = Some(Code::Forbidden);
const ANN: &str = "user:default:ann";
const BOB: &str = "user:default:bob";

async fn put(client: &Client, key: &str, bytes: usize) -> Option<Code> {
    code(client.put("b", key, vec![7; bytes], PutOptions::default()).await)
}

async fn owner(client: &Client, key: &str) -> String {
    client.details("b", key).await.unwrap().owner().unwrap_or("nobody").to_owned()
}

#[test]
fn members_change_only_their_own_objects() {
    play(async {
        let bed = Bed::start(3, MEMBERS, &[]).await;
        let (ann, bob, change) =
            (&bed.user("ann"), &bed.user("bob"), MetadataChange::default().content_type("a/b"));
        for (key, bytes) in
            [("team/small", 1), ("team/large", 2 << 20), ("drafts/small", 1), ("drafts/large", 2 << 20)]
        {
            assert_eq!(
                [put(ann, key, bytes).await, put(ann, key, bytes).await, put(bob, key, bytes).await],
                [None, None, FORBIDDEN]
            );
            let (path, is_shared) = (format!("/o/b/{key}"), key.starts_with("team/"));
            let version = ann.set_metadata("b", key, change.clone()).await.unwrap().version;
            for condition in [Condition::Always, Condition::IfPresent, Condition::IfVersion(version)] {
                assert_eq!(
                    code(bob.delete("b", key, DeleteOptions { condition, ..Default::default() }).await),
                    FORBIDDEN
                );
            }
            assert_eq!(code(bob.set_metadata("b", key, change.clone()).await), FORBIDDEN);
            assert_eq!(code(bob.rename("b", key, "team/stolen", Default::default()).await), FORBIDDEN);
            assert_eq!(code(bob.get("b", key, Default::default()).await), FORBIDDEN.filter(|_| !is_shared));
            assert_eq!(
                code(bob.copy("b", key, "drafts/copy", Default::default()).await),
                FORBIDDEN.filter(|_| !is_shared)
            );
            assert_eq!(code(bob.copy("b", "drafts/copy", key, Default::default()).await), FORBIDDEN);
            assert_eq!(bed.ask(&jwt("bob"), "PUT", &path, &[], &vec![0; bytes]).status, 403);
            assert_eq!(bed.ask(&jwt("bob"), "DELETE", &path, &[], b"").status, 403);
            assert_eq!(bed.ask(&jwt("ann"), "GET", &path, &[], b"").body, vec![7; bytes]);
            assert_eq!(bed.ask(&jwt("ann"), "PUT", &path, &[], &vec![7; bytes]).status, 200);
            assert_eq!(owner(ann, key).await, ANN);
        }
        assert!(bob.head("b", "team/stolen").await.unwrap_err().is_not_found());
        assert_eq!(owner(bob, "drafts/copy").await, BOB);

        bed.admin.rename("b", "team/small", "team/moved", Default::default()).await.unwrap();
        bed.admin.set_metadata("b", "team/moved", change).await.unwrap();
        assert_eq!(owner(bob, "team/moved").await, ANN);
        assert!(ann.delete("b", "team/moved", Default::default()).await.unwrap().found);
        assert!(!ann.delete("b", "team/moved", Default::default()).await.unwrap().found);
        assert_eq!([put(bob, "team/moved", 1).await, put(ann, "team/moved", 1).await], [None, FORBIDDEN]);
        let forged = ann.with_object_headers([("hf:owner", BOB)]);
        assert_eq!(put(&forged, "team/forged", 1).await, Some(Code::Invalid));

        // A retry gets its first result, although the key is another user's by now.
        let once = DeleteOptions { op_id: Some(bob.fresh_op_id()), ..Default::default() };
        let first = bob.delete("b", "team/moved", once).await.unwrap();
        assert_eq!(put(ann, "team/moved", 1).await, None);
        assert_eq!(bob.delete("b", "team/moved", once).await, Ok(first));
        assert_eq!(owner(bob, "team/moved").await, ANN);

        // A link acts for its signer.
        for (signer, status) in [(bob, 403), (ann, 200)] {
            let verbs = vec![Verb::Read, Verb::Create, Verb::Replace];
            let link =
                signer.sign("b", "drafts/small", SignOptions { verbs, ..Default::default() }).await.unwrap();
            let ask = |method| bed.ask(&link.token, method, "/o/b/drafts/small", &[], b"").status;
            assert_eq!([ask("GET"), ask("PUT")], [status; 2]);
        }
        assert_eq!(owner(ann, "drafts/small").await, ANN);
    });
}

#[test]
fn a_limit_on_creating_alone_is_named_as_the_cause() {
    play(async {
        let rules = MEMBERS.replacen("'create']\n", "'create']\nmax_size = 10\n", 1);
        let bed = Bed::start(1, &rules, &[]).await;
        let (ann, too_large) = (&bed.user("ann"), Some(Code::TooLarge(10)));
        for bytes in [11, 2 << 20] {
            assert_eq!(
                [put(ann, "team/new", bytes).await, put(ann, "drafts/a", bytes).await],
                [too_large.clone(), None]
            );
            assert_eq!(code(ann.copy("b", "drafts/a", "team/new", Default::default()).await), too_large);
            assert_eq!([put(ann, "team/old", 1).await, put(ann, "team/old", bytes).await], [None, None]);
        }
        assert_eq!(bed.ask(&jwt("ann"), "PUT", "/o/b/team/new", &[], &[0; 11]).status, 413);
        let if_present = PutOptions { condition: Condition::IfPresent, ..Default::default() };
        assert_eq!(
            code(ann.put("b", "team/new", vec![0; 11], if_present).await),
            Some(Code::ConditionFailed(None))
        );
    });
}

#[test]
fn every_client_shows_the_owner_but_not_to_the_public() {
    play(async {
        let bed = Bed::start(1, MEMBERS, &[]).await;
        let key = bed.key("admin").await;
        for (client, name) in [
            (&bed.user("ann"), "team/a"),
            (&client(bed.cluster.urls(), &key.token), "team/k"),
            (&bed.admin, "team/r"),
        ] {
            assert_eq!(put(client, name, 1).await, None);
        }
        let owners = [ANN, &format!("key:{}", key.id), "root"];
        let mut lister =
            bed.user("bob").list("b", ListOptions { prefix: "team/".into(), ..Default::default() }).unwrap();
        let page = lister.next_detailed_page().await.unwrap().unwrap();
        assert!(page.objects.iter().map(|details| details.owner().unwrap()).eq(owners));
        assert!(page.objects.iter().all(|details| details.info.headers.is_empty()));
        assert_eq!(owner(&Client::connect(bed.cluster.urls()).unwrap(), "team/a").await, "nobody");

        let listed: Value =
            serde_json::from_slice(&bed.ask(&jwt("bob"), "GET", "/o/b?prefix=team/", &[], b"").body).unwrap();
        assert_eq!(listed["objects"][0]["owner"], ANN);
        let (url, token) = (bed.cluster.nodes[0].url(), jwt("ann"));
        let of = |mut command: Command, arguments: &[&str]| {
            run(command.args(arguments).env("HOLDFAST_ENDPOINT", &url).env("HOLDFAST_TOKEN", &token))
        };
        assert!(of(node(), &["stat", "b/team/a"]).contains(&format!("owner     {ANN}\n")));
        assert!(of(node(), &["ls", "b/team/", "--json"]).contains(r#""owner":"root""#));

        bed.admin.create_bucket("other", OWN_FOLDER).await.unwrap();
        let script = format!(
            "import {{ Store }} from {:?};
             const store = new Store({{ endpoints: process.env.HOLDFAST_ENDPOINT, bucket: 'b', token: process.env.HOLDFAST_TOKEN }});
             const copy = await store.copy('team/r', 'users/ann/r', {{ toBucket: 'other' }});
             const denied = await store.copy('team/r', 'team/x', {{ toBucket: 'other' }}).catch((error) => error.code);
             console.log(copy.owner, denied, (await store.listPage('team/')).objects.map((info) => info.owner).join());
             store.close();",
            place::repository().join("client-wasm/js/dist/inline.js")
        );
        let printed = of(Command::new("node"), &["--input-type=module", "--eval", &script]);
        assert_eq!(printed, format!("{ANN} forbidden {}\n", owners.join(",")));
    });
}
