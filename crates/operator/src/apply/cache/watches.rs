//! Fills the cache from the API server.

use std::{collections::HashMap, time::Duration};

use futures::StreamExt;
use kube::{
    Api, Client, ResourceExt,
    api::{DynamicObject, ListParams},
    core::TypeMeta,
    runtime::{WatchStreamExt, watcher},
};

use super::{Cache, Entry, Objects, Watched};
use crate::plan::object_view::to_json;

/// How often the operator asks whether it may read a namespace again.
const ASK_AGAIN: Duration = Duration::from_secs(10);
/// The API server checks rights only at the start of a watch, so a lost Role is noticed within this time.
const WATCH_SECONDS: u32 = 60;

impl Cache {
    /// Follows one kind in one scope, forever.
    pub(super) async fn watch(self, client: Client, kind: Watched, scope: Option<String>) {
        let resource = kind.resource();
        let api: Api<DynamicObject> = match &scope {
            Some(namespace) => Api::namespaced_with(client, namespace, &resource),
            None => Api::all_with(client, &resource),
        };
        loop {
            // The watcher would log each refusal, so it starts only when it may.
            let asked = match &scope {
                Some(_) => api.list_metadata(&ListParams::default().limit(1)).await.err(),
                None => None,
            };
            let why = match asked.as_ref().and_then(forbidden) {
                Some(why) => why,
                None => self.watch_until_forbidden(api.clone(), kind, scope.as_deref()).await,
            };
            if let Some(namespace) = &scope {
                self.leave_out(kind, namespace, &why);
            }
            tokio::time::sleep(ASK_AGAIN).await;
        }
    }

    /// Returns the refusal of the API server. A watch of all namespaces never ends.
    async fn watch_until_forbidden(&self, api: Api<DynamicObject>, kind: Watched, scope: Option<&str>) -> String {
        let config = if scope.is_some() { kind.config().timeout(WATCH_SECONDS) } else { kind.config() };
        let mut stream = watcher(api, config).default_backoff().boxed();
        let mut listing: HashMap<String, Objects> = HashMap::new();
        while let Some(event) = stream.next().await {
            if let Err(watcher::Error::InitialListFailed(error) | watcher::Error::WatchStartFailed(error)) = &event
                && let Some(why) = scope.and(forbidden(error))
            {
                return why;
            }
            match event {
                Ok(watcher::Event::Init) => listing.clear(),
                Ok(watcher::Event::InitApply(object)) => {
                    let (namespace, name, entry) = compact(kind, &object);
                    listing.entry(namespace).or_default().insert(name, entry);
                }
                Ok(watcher::Event::InitDone) => self.replace(kind, scope, std::mem::take(&mut listing)),
                Ok(watcher::Event::Apply(object)) => {
                    let (namespace, name, entry) = compact(kind, &object);
                    self.put(kind, &namespace, name, Some(entry));
                }
                Ok(watcher::Event::Delete(object)) => {
                    let (namespace, name, _) = compact(kind, &object);
                    self.put(kind, &namespace, name, None);
                }
                Err(watcher::Error::WatchError(status)) if status.code == 403 && scope.is_some() => {
                    return status.message;
                }
                Err(error) => tracing::warn!(kind = kind.resource().kind, %error, "a watch failed, retrying"),
            }
        }
        "its watch has ended".to_owned()
    }
}

fn forbidden(error: &kube::Error) -> Option<String> {
    let kube::Error::Api(status) = error else { return None };
    (status.code == 403).then(|| status.message.clone())
}

fn compact(kind: Watched, object: &DynamicObject) -> (String, String, Entry) {
    // Items of a list come without their type.
    let resource = kind.resource();
    let types = TypeMeta { api_version: resource.api_version, kind: resource.kind };
    let whole = to_json(DynamicObject { types: Some(types), ..object.clone() });
    (object.namespace().unwrap_or_default(), object.name_any(), Entry::new(kind, whole.into()))
}
