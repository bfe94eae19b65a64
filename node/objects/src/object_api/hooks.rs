//! The way from a front end to webhooks.

use futures_util::FutureExt as _;
use futures_util::future::OptionFuture;
use holdfast_core::error::Error;
use node_access::context::RequestContext;
use node_backend::request::invalid;
use node_hooks::{HookApi, HookStats, Hooks};

use super::ObjectApi;

impl ObjectApi {
    /// The calls on hooks. They need an admin key as soon as the node has secrets.
    pub fn hooks<'a>(&'a self, context: &'a RequestContext) -> Result<HookApi<'a>, Error> {
        self.authorizer.check_editor(context)?;
        let hooks = self.hooks.as_ref().ok_or_else(|| invalid("this backend records no events"))?;
        Ok(HookApi::new(hooks, context, &self.authorizer))
    }

    /// The worker that queues and delivers events.
    pub fn hook_worker(&self) -> impl Future<Output = ()> + use<> {
        OptionFuture::from(self.hooks.clone().map(Hooks::run)).map(drop)
    }

    /// How that worker does.
    pub fn hook_stats(&self) -> HookStats {
        self.hooks.as_deref().map(Hooks::stats).unwrap_or_default()
    }
}
