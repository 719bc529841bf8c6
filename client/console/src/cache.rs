//! Keeps one answer of the cluster for a while, so that pages and tabs share the call.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::response::ApiResult;

#[derive(Debug)]
pub(crate) struct Cached<T> {
    /// The answer, with the time until which it holds.
    kept: RefCell<Option<(Instant, ApiResult<Rc<T>>)>>,
    /// Held during a call. Others wait for its outcome.
    loading: Mutex<()>,
}

/// Those who have waited for a failed call share its error, and do not repeat it one by one.
const ERROR_TIME: Duration = Duration::from_millis(500);

impl<T> Default for Cached<T> {
    fn default() -> Self {
        Self { kept: RefCell::new(None), loading: Mutex::new(()) }
    }
}

impl<T> Cached<T> {
    /// Returns the answer. `load` gets a new one, and says how long that holds.
    pub(crate) async fn get(
        &self,
        load: impl AsyncFnOnce() -> ApiResult<(T, Duration)>,
    ) -> ApiResult<Rc<T>> {
        let _turn = self.loading.lock().await;
        self.forget_expired();
        if let Some((_, answer)) = &*self.kept.borrow() {
            return answer.clone();
        }
        let loaded = Box::pin(load()).await;
        let until = Instant::now() + loaded.as_ref().map_or(ERROR_TIME, |(_, time)| *time);
        let answer = loaded.map(|(value, _)| Rc::new(value));
        self.kept.replace(Some((until, answer.clone())));
        answer
    }

    pub(crate) fn forget_expired(&self) {
        self.kept.borrow_mut().take_if(|(until, _)| *until <= Instant::now());
    }

    /// Forgets the answer, and that of a call which has begun before now.
    pub(crate) async fn forget(&self) {
        let _turn = self.loading.lock().await;
        self.kept.take();
    }
}
