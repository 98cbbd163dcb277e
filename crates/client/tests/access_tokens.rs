//! A client goes on with the new access token when its file is replaced.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::fake::{A, Fake, RequestFault};
use kunci_api::wire::native::Op;
use tempfile::NamedTempFile;

fn set_token(fake: &Fake, file: &NamedTempFile, token: &'static str) {
    std::fs::write(file, token).unwrap();
    fake.fixture().access_token = Some(token);
}

#[tokio::test(start_paused = true)]
async fn a_token_that_is_replaced_before_the_hello_fails_no_call() {
    let (fake, file) = (Fake::one(), NamedTempFile::new().unwrap());
    set_token(&fake, &file, "old");
    let client = fake.builder().access_token_file(file.path()).build([A]).unwrap();
    set_token(&fake, &file, "new");

    client.lock("r").acquire().await.unwrap().release().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_token_that_is_replaced_just_after_the_hello_fails_no_call() {
    let (fake, file) = (Fake::one(), NamedTempFile::new().unwrap());
    set_token(&fake, &file, "old");
    let client = fake.builder().access_token_file(file.path()).connect([A]).await.unwrap();
    set_token(&fake, &file, "new");
    for _connection in 0..2 {
        fake.next(Op::Acquire, RequestFault::Refused("unauthenticated"));
    }

    let (first, second) = tokio::join!(client.lock("a").acquire(), async {
        fake.until("both connections are refused", |fake| fake.count(Op::Acquire) >= 2).await;
        client.lock("b").acquire().await
    });

    assert!(first.is_ok() && second.is_ok(), "{first:?}, {second:?}");
}
