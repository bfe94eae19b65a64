//! Exports and imports the rows of a [`Table`].

use bytes::Bytes;
use holdfast_core::access::Caller;
use holdfast_core::error::Error;
use node_backend::page_token::{decode_page_token, encode_page_token};
use node_backend::request::invalid;

use super::table::{PAGE_ROWS, PAGE_ROWS_MAX, Row, Table};
use crate::authorizer::Authorizer;
use crate::context::RequestContext;

/// Exported rows, and which of them to restore.
pub struct Import {
    pub records: Vec<Bytes>,
    pub prefix: String,
    pub dry_run: bool,
}

impl<R: Row> Table<R> {
    /// One page of records, and the next page's token. It needs an admin or backup key, and depends on no index.
    pub async fn export(
        &self,
        authorizer: &Authorizer,
        context: &RequestContext,
        prefix: &str,
        page_token: &str,
    ) -> Result<(Vec<Bytes>, String), Error> {
        if *context.principal.caller() != Caller::Backup {
            authorizer.check_admin(context)?;
        }
        let bucket = self.bucket.as_str();
        let after = match page_token {
            "" => String::new(),
            token => decode_page_token(bucket, prefix, ":", token)?,
        };
        let page = self.backend.some_rows(&self.key(""), &after, PAGE_ROWS.get(), self.deadline).await?;
        let keys = Vec::from_iter(page.objects.iter().map(|(key, ..)| key.to_string()));
        let rows = self.get_all(&keys, prefix).await?;
        let records = rows.iter().filter(|row| row.is_backed_up()).map(|row| row.encode_to_vec().into());
        let next = page.next_after.map(|after| encode_page_token(bucket, prefix, ":", &after));
        Ok((records.collect(), next.unwrap_or_default()))
    }

    /// Adds the rows that the table lacks, and answers them. It needs an admin key.
    pub async fn import(
        &self,
        authorizer: &Authorizer,
        context: &RequestContext,
        import: Import,
    ) -> Result<Vec<R>, Error> {
        authorizer.check_editor(context)?;
        crate::signer::check_level_4(authorizer)?;
        authorizer.check_sharing(&context.principal, &self.bucket).await?;
        let decoded =
            import.records.iter().take(PAGE_ROWS_MAX).filter_map(|record| R::decode(&record[..]).ok());
        let mut rows = Vec::from_iter(decoded.filter(|row| self.is_sound(row)));
        if rows.len() < import.records.len() {
            return Err(invalid("import at most 100 records, from an export of this bucket"));
        }
        rows.retain(|row| self.is_live_under(row, &import.prefix));
        let mut restored = Vec::new();
        for row in rows {
            let read = self.read(row.id()).await?;
            if read.row.is_none() && (import.dry_run || self.replace(&read, &row).await?) {
                restored.push(row);
            }
        }
        Ok(restored)
    }

    fn is_sound(&self, row: &R) -> bool {
        let Ok(delegation) = row.delegation() else { return false };
        row.is_backed_up()
            && delegation.bucket == self.bucket.as_str()
            && delegation.rules.iter().flatten().all(|(_, length)| row.path().is_char_boundary(*length))
    }
}
