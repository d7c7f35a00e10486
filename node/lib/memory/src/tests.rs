//! The pools belong to the process, and nextest gives each test its own.

use std::{convert::Infallible, io};

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, TryStreamExt, future::join_all, stream};

use super::*;

fn pattern(size: usize) -> Bytes {
    (0..size).map(|at| (at % 251) as u8).collect()
}

fn is_free(pool: &'static Pool) -> bool {
    pool.reserve(usize::MAX).now_or_never().is_some()
}

#[tokio::test]
async fn share_grows_shrinks_and_returns_to_its_pool() {
    let (mut first, mut second) = (Share::default(), Share::default());
    assert!(RECEIVING.try_resize(&mut first, usize::MAX), "oversized work gets the whole pool");
    assert!(!RECEIVING.try_resize(&mut second, 1 << 20));
    assert!(RECEIVING.try_resize(&mut second, 10_000), "small mail is never refused");
    assert!(RECEIVING.try_resize(&mut first, 1 << 20));
    assert!(RECEIVING.try_resize(&mut second, 1 << 20));
    assert!(!is_free(&RECEIVING));
    drop((first, second));
    assert!(is_free(&RECEIVING));
}

#[tokio::test]
async fn requests_that_need_several_messages_do_not_wait_for_each_other() {
    let request = async || {
        join_all((0..3).map(|_| charge(WORKING.bytes() / 8))).await;
        tokio::task::yield_now().await;
        charge(WORKING.bytes()).await;
        take_share().bytes()
    };
    for held in join_all((0..5).map(|_| in_request(request()))).await {
        assert!(held >= WORKING.bytes() / 2);
    }
    assert!(is_free(&WORKING));
}

#[tokio::test]
async fn stalled_download_gives_up_its_share_and_stays_intact() {
    let folder = tempfile::tempdir().unwrap();
    set_spill_folder(folder.path().to_owned());
    let content = pattern(3 * LARGE_BYTES + 17);
    let mut downloads = Vec::new();
    // Each download needs the whole pool, and none of them is read to its end.
    for _ in 0..3 {
        let share = WORKING.reserve(usize::MAX).await;
        let mut download = send(stream::iter([io::Result::Ok(content.clone())]), share);
        downloads.push((download.next().await.unwrap().unwrap(), download));
    }
    assert!(!is_free(&WORKING));
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "the files have no name");
    for (first, rest) in downloads {
        let rest: Vec<Bytes> = rest.try_collect().await.unwrap();
        assert!([first, rest.concat().into()].concat() == content);
    }
    drop(WORKING.reserve(usize::MAX).await);
}

#[tokio::test]
async fn upload_takes_its_share_only_when_it_is_complete() {
    let folder = tempfile::tempdir().unwrap();
    set_spill_folder(folder.path().to_owned());
    let content = pattern(3 * LARGE_BYTES + 17);
    let chunks = || {
        stream::iter(content.chunks(100_000)).map(|chunk| {
            assert!(is_free(&WORKING));
            Ok::<_, Infallible>(Bytes::copy_from_slice(chunk))
        })
    };
    in_request(async {
        let refused = receive(chunks(), content.len() - 1).await;
        assert!(matches!(refused, Err(ReceiveError::TooLarge)));
        assert!(receive(chunks(), content.len()).await.unwrap() == content);
        assert!(take_share().bytes() >= content.len());
    })
    .await;
}

#[tokio::test]
async fn content_is_not_kept_while_its_request_waits() {
    let (other, content) = (WORKING.reserve(usize::MAX).await, std::sync::Arc::new(()));
    let read = || std::future::ready(Ok::<_, Infallible>(content.clone()));
    let mut request = Box::pin(in_request(async {
        read_charged(read, |_| LARGE_BYTES).await.map(|_| take_share().bytes())
    }));
    assert!((&mut request).now_or_never().is_none());
    assert_eq!(std::sync::Arc::strong_count(&content), 1);
    drop(other);
    assert!(request.await.unwrap() >= LARGE_BYTES);
}

#[tokio::test]
async fn only_one_request_at_a_time_exceeds_a_full_pool() {
    let (mut first, mut second) =
        (WORKING.reserve(WORKING.bytes() / 2).await, WORKING.reserve(WORKING.bytes() / 2).await);
    for _ in 0..2 {
        assert!(WORKING.grow(&mut first, LARGE_BYTES).now_or_never().is_some());
    }
    assert!(WORKING.grow(&mut second, LARGE_BYTES).now_or_never().is_none());
    drop(first);
    WORKING.grow(&mut second, LARGE_BYTES).await;
    assert_eq!(second.bytes(), WORKING.bytes() / 2 + LARGE_BYTES);
}
