//! Whether a plan's operations and faults go together.

use super::{Plan, PlanError, PlannedFault};
use crate::faults::Fault;
use crate::workload::Verb;

impl Plan {
    /// The exact models know their calls, and what may happen beside them.
    pub(super) fn check_calls(&self) -> Result<(), PlanError> {
        for (at, op) in self.ops.iter().enumerate() {
            let (calls, bytes_max) = match op.verb {
                Verb::Api => (Vec::from_iter(crate::audit::calls().map(|call| call.0)), 0),
                Verb::Store => (crate::lone_store::CALLS.map(|call| call.0).into(), 1 << 20),
                Verb::TwoSites => (crate::two_sites::CALLS.map(|call| call.0).into(), 0),
                Verb::Upkeep => {
                    ([&crate::upkeep::CALLS.map(|call| call.0)[..], &crate::upkeep::PROCEDURES].concat(), 0)
                }
                _ => (Vec::new(), 1 << 30),
            };
            if !op.call.as_deref().map_or(calls.is_empty(), |call| calls.contains(&call)) {
                return Err(PlanError(format!(
                    "ops[{at}] names no call of its verb: `call` must be one of {calls:?}"
                )));
            }
            let is_calm = self.faults.iter().all(|planned| planned.fault.only_delays());
            let is_pair = |caller| {
                crate::audit::pairs()
                    .iter()
                    .any(|pair| (Some(pair.0), pair.1) == (op.call.as_deref(), caller))
            };
            if op.caller.is_some_and(|caller| op.verb != Verb::Api || !is_pair(caller)) {
                return Err(PlanError(format!("ops[{at}]: its call takes no `caller`")));
            }
            if !is_calm && crate::audit::needs_calm(op) {
                return Err(PlanError(format!("ops[{at}] cannot be retried, so faults may only delay")));
            }
            if op.bytes > bytes_max {
                return Err(PlanError(format!("ops[{at}]: its verb takes at most {bytes_max} `bytes`")));
            }
        }
        let why = if self.has_verb(Verb::Api) && !self.enforced {
            "the verb api needs `enforced`".to_owned()
        } else if self.has_verb(Verb::Api)
            && let Some(at) = self.faults.iter().position(|it| !it.fault.suits_the_model())
        {
            format!(
                "faults[{at}]: the verb api needs right clocks, intact disks, one version and a client that stays"
            )
        } else if self.has_verb(Verb::Store)
            && !(self.faults.is_empty() && self.ops.iter().all(|op| op.verb == Verb::Store))
        {
            "the verb store runs without a cluster, so it takes no faults or other verbs".to_owned()
        } else if self.has_verb(Verb::TwoSites) && !crate::two_sites::suits(self) {
            "the verb two-sites needs `enforced` and the direct mode, and takes no faults or other verbs"
                .to_owned()
        } else if (self.has_verb(Verb::Upkeep) || self.machines.is_some())
            && let Err(need) = crate::upkeep::check(self)
        {
            format!("the verb upkeep {need}")
        } else {
            return Ok(());
        };
        Err(PlanError(why))
    }

    /// Faults name their hosts by what they must be.
    pub(super) fn check_roles(&self) -> Result<(), PlanError> {
        let (nodes, clients) = (self.node_names(), self.client_names());
        let roles = [("node", "node", &nodes), ("unseen_by", "node", &nodes), ("client", "client", &clients)];
        for PlannedFault { fault, .. } in &self.faults {
            let fields = serde_json::to_value(fault).expect("a fault is plain data");
            for (field, role, names) in roles {
                if let Some(name) = fields[field].as_str()
                    && !names.iter().any(|other| other == name)
                {
                    let kind = fault.kind();
                    return Err(PlanError(format!(
                        "the fault {kind} names {name}, which is no {role} of this plan"
                    )));
                }
            }
        }
        Ok(())
    }

    /// What is promised holds as long as a majority of every object's nodes keeps what it has acknowledged.
    pub(super) fn check_destroyed(&self) -> Result<(), PlanError> {
        let mut hit: Vec<String> = self
            .faults
            .iter()
            .map(|fault| &fault.fault)
            .filter(|fault| fault.destroys())
            .flat_map(Fault::hosts)
            .collect();
        hit.sort_unstable();
        hit.dedup();
        let most = usize::from(self.nodes > 2);
        if hit.len() <= most {
            return Ok(());
        }
        Err(PlanError(format!(
            "the disks of {} destroy what is on them: of {} nodes, {most} may do so",
            hit.join(" and "),
            self.nodes
        )))
    }
}
