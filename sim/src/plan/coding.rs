//! Which plans use erasure coding.

use holdfast_core::coding::Code;

use super::{Family, LastAct, Plan, PlanError};
use crate::random::Random;

impl Plan {
    /// The first layout's code.
    pub(crate) fn code(&self) -> Option<Code> {
        self.coding.as_ref()?.parse().ok()
    }

    /// Codes about a third of all plans, before their faults are drawn. Those with large objects get the wider codes too.
    pub(super) fn draw_coding(&mut self, family: Family) {
        let mut random = Random::new(self.seed, "coding");
        let is_possible = !matches!(family, Family::Store | Family::TwoSites);
        if !is_possible || random.below(5) >= 2 || !self.suits_coding() {
            return;
        }
        let [wide, middle, narrow] = Code::ALL;
        let code = match family {
            Family::Large | Family::Moves | Family::Versions | Family::Multipart => {
                random.pick(&[wide, middle, narrow, narrow])
            }
            _ => narrow,
        };
        if code != narrow {
            self.nodes = code.shards() + random.index(2);
        }
        self.coding = Some(code.to_string());
    }

    pub(super) fn check_coding(&self) -> Result<(), PlanError> {
        let Some(coding) = &self.coding else { return Ok(()) };
        let code: Code = coding.parse().map_err(|invalid| PlanError(format!("coding: {invalid}")))?;
        if self.nodes < code.shards() || !self.suits_coding() {
            return Err(PlanError(format!(
                "coding {code} needs {} nodes, no released folders, and no last act that edits full copies",
                code.shards()
            )));
        }
        if self.machines.is_some() && code.shards() != 3 {
            return Err(PlanError("a plan of upkeep takes only the coding 2+1".to_owned()));
        }
        Ok(())
    }

    fn suits_coding(&self) -> bool {
        self.released.is_none() && self.last_act != Some(LastAct::LargeObjects)
    }
}
