use std::time::Duration;

use super::*;
use crate::{
    Authenticator, Service, SessionEndReason,
    fake::{MemoryDirectory, authenticator, joined_authenticator, origin, user},
};

fn admin() -> Actor {
    Actor::System("test".to_owned())
}

fn disable(auth: &Authenticator, account: AccountId) -> Block {
    auth.new_block(account, BlockKind::Disable { reason: "left".to_owned() }, admin())
}

#[tokio::test]
async fn block_survives_a_restart_and_an_unreadable_file_prevents_the_start() {
    let (auth, folder) = authenticator(MemoryDirectory::new()).await;
    let anna = user("anna", None).id;
    auth.blocks().merge(vec![disable(&auth, anna)]).await.unwrap();

    let restarted = MemoryDirectory::new();
    let blocks = Blocks::open(restarted.clone(), folder.path()).unwrap();
    assert_eq!(blocks.list(), auth.blocks().list());
    assert_eq!(restarted.local_blocks.lock()[&anna], "left");

    fs::write(folder.path().join(FILE), "[{").unwrap();
    assert!(Blocks::open(restarted, folder.path()).is_err());
}

#[tokio::test]
async fn outdated_copy_restores_neither_a_lifted_nor_a_settled_block() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    let blocks = auth.blocks();
    let lifted = disable(&auth, user("anna", None).id);
    let settled = disable(&auth, user("ben", None).id);
    let outdated = vec![lifted.clone(), settled.clone()];
    blocks.merge(outdated.clone()).await.unwrap();
    assert_eq!(fake.local_blocks.lock().len(), 2);

    assert!(blocks.lift(lifted.account, &admin()).await.unwrap());
    assert!(!blocks.lift(lifted.account, &admin()).await.unwrap());
    fake.change(admin(), settled.settle()).await.unwrap();
    assert!(fake.change(admin(), settled.settle()).await.is_err(), "it is settled once");
    blocks.remove_settled().await.unwrap();
    blocks.merge(outdated).await.unwrap();
    assert!(fake.local_blocks.lock().is_empty());
    assert_eq!(blocks.list(), [Block { lifted_by: Some(admin()), ..lifted.clone() }]);

    blocks.merge(vec![disable(&auth, lifted.account)]).await.unwrap();
    assert_eq!(fake.local_blocks.lock().len(), 1, "a lift does not affect a later block");
}

#[tokio::test]
async fn administrator_cannot_lift_the_block_of_a_source() {
    let fake = MemoryDirectory::new();
    let (auth, _folder) = authenticator(fake.clone()).await;
    let anna = user("anna", None).id;
    let reported = auth.new_block(anna, BlockKind::DisabledInSource { changed: None }, admin());
    auth.blocks().merge(vec![disable(&auth, anna), reported]).await.unwrap();
    assert!(auth.blocks().lift(anna, &admin()).await.unwrap());
    assert_eq!(fake.local_blocks.lock()[&anna], SourceState::Disabled.reason());
}

#[tokio::test]
async fn block_that_cannot_be_saved_applies_and_is_saved_later() {
    let fake = MemoryDirectory::new();
    let (auth, folder) = authenticator(fake.clone()).await;
    let obstacle = folder.path().join("blocks.new");
    fs::create_dir(&obstacle).unwrap();
    let block = disable(&auth, user("anna", None).id);
    assert!(auth.blocks().merge(vec![block.clone()]).await.is_err());
    assert_eq!(fake.local_blocks.lock().len(), 1);

    fs::remove_dir(obstacle).unwrap();
    auth.blocks().remove_settled().await.unwrap();
    assert_eq!(read_file(&folder.path().join(FILE)).unwrap(), [block]);
}

#[tokio::test]
async fn pending_sign_out_ends_the_earlier_sessions_of_both_sides() {
    for main_site_signs_out_too in [false, true] {
        let fake = MemoryDirectory::new();
        let (branch, _folder) = authenticator(fake.clone()).await;
        let (main, _other) = joined_authenticator(fake.clone(), &branch).await;
        let anna = user("anna", Some(branch.hash_password("secret").await));
        fake.put(anna.clone());
        let from = origin(Service::Imap, true);
        let login = async |node: &Authenticator| {
            let identity = node.verify_password("anna", "secret", &from).await.unwrap();
            node.watch_session(&identity, &from)
        };

        let earlier = login(&branch).await;
        let block = branch.new_block(anna.id, branch.pending_sign_out(anna.id), admin());
        branch.blocks().merge(vec![block.clone()]).await.unwrap();
        let ended = tokio::time::timeout(Duration::from_secs(60), earlier.ended()).await;
        assert_eq!(ended, Ok(SessionEndReason::SignedOut));
        assert!(!branch.blocks().lift(anna.id, &admin()).await.unwrap());
        let later = login(&branch).await;
        if main_site_signs_out_too {
            main.sign_out(admin(), anna.id).await.unwrap();
        }
        let remote = login(&main).await;
        assert_eq!(remote.check(), Ok(()));

        let change = branch.sign_out_change(anna.id, branch.blocks().session_epoch(anna.id));
        fake.change(admin(), Change::All(vec![block.settle(), change.unwrap()])).await.unwrap();
        branch.blocks().remove_settled().await.unwrap();
        assert_eq!(remote.check(), Err(SessionEndReason::SignedOut));
        assert_eq!(later.check().is_err(), main_site_signs_out_too);
    }
}
