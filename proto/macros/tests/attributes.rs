//! Checks that a function behaves as an `async fn` does under both attributes.

use std::fmt::Display;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use async_trait::async_trait;
use waymark_macros::{async_impl, boxed};

fn poll_once<T>(future: impl Future<Output = T>) -> Poll<T> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}

struct Holder {
    _permit: Arc<()>,
    number: usize,
}

impl Holder {
    #[boxed]
    async fn count(self, _permit: Arc<()>, _: Arc<()>, permits: &Arc<()>) -> usize {
        self.number + Arc::strong_count(permits)
    }
}

#[async_trait]
trait Appender {
    async fn append(&self, to: &mut String, parts: (&str, &str)) -> Option<Box<dyn Display>>;
}

#[async_impl]
impl Appender for char {
    async fn append(
        &self,
        to: &mut String,
        (left, right): (&str, &str),
    ) -> Option<Box<dyn Display>> {
        if left.is_empty() {
            return Some(Box::new("nothing"));
        }
        to.extend([left.chars().next()?, *self, right.chars().next()?]);
        Some(Box::new(to.len()))
    }
}

#[test]
fn unused_arguments_and_fields_live_until_the_body_has_run() {
    let permits = Arc::new(());
    let holder = Holder { _permit: Arc::clone(&permits), number: 10 };
    let counting = holder.count(Arc::clone(&permits), Arc::clone(&permits), &permits);
    assert_eq!(poll_once(counting), Poll::Ready(14));
    assert_eq!(Arc::strong_count(&permits), 1);
}

#[test]
fn a_method_runs_through_its_trait_and_only_when_it_is_polled() {
    let appender: &dyn Appender = &'-';
    let mut text = String::new();
    drop(appender.append(&mut text, ("x", "y")));
    let answer = poll_once(appender.append(&mut text, ("a", "b")));
    assert!(matches!(answer, Poll::Ready(Some(length)) if length.to_string() == "3"));
    assert_eq!(text, "a-b");
}
