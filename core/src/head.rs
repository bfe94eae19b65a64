//! What an object has beside its body, as one value.
//!
//! Several released messages and structs declare its three fields themselves. [`HasHead`] moves them all at once, so no
//! conversion names them. The head does not grow: new data is an [attribute](crate::attribute).

use alloc::collections::BTreeMap;
use alloc::string::String;

/// An object's type, metadata and headers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Head {
    /// Media type.
    pub content_type: String,
    /// The user's own names and values.
    pub metadata: BTreeMap<String, String>,
    /// [Stored headers](crate::headers), and attributes.
    pub headers: BTreeMap<String, String>,
}

impl Head {
    /// A copy of the head, with its attributes.
    pub fn of(holder: &impl HasHead) -> Self {
        holder.cloned_head()
    }
}

/// A type with the fields of [`Head`]. [`has_head!`](crate::has_head) implements it.
pub trait HasHead: Sized {
    /// A copy.
    fn cloned_head(&self) -> Head;

    /// Sets the head, and returns the old one.
    fn swap_head(&mut self, head: Head) -> Head;

    /// Leaves an empty head.
    fn take_head(&mut self) -> Head {
        self.swap_head(Head::default())
    }

    /// The same with another head.
    #[must_use]
    fn with_head(mut self, head: Head) -> Self {
        self.swap_head(head);
        self
    }
}

/// Implements [`HasHead`] for structs with its fields.
#[macro_export]
macro_rules! has_head {
    ($($holder:ty),*) => {$(
        impl $crate::head::HasHead for $holder {
            fn cloned_head(&self) -> $crate::head::Head {
                $crate::head::Head {
                    content_type: self.content_type.clone(),
                    metadata: self.metadata.clone(),
                    headers: self.headers.clone(),
                }
            }

            fn swap_head(&mut self, mut head: $crate::head::Head) -> $crate::head::Head {
                ::core::mem::swap(&mut self.content_type, &mut head.content_type);
                ::core::mem::swap(&mut self.metadata, &mut head.metadata);
                ::core::mem::swap(&mut self.headers, &mut head.headers);
                head
            }
        }
    )*};
}
