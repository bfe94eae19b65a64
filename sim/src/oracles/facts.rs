//! Checks each fact that a node tells against all that came before it.

use super::*;

/// The ear on one host.
pub(super) struct OfNode {
    pub(super) host: String,
    pub(super) oracles: Oracles,
}

impl Witness for OfNode {
    fn is_watching(&self) -> bool {
        true
    }

    fn sees_copied(&self, layout: &Layout, partitions: &PartitionSet) {
        let state = &mut *self.oracles.0.lock();
        if let Some((name, chosen)) = state.not_copied(&self.host, layout, partitions) {
            let sentence = state.with_names(&format!(
                "{name}: {} reports its partition as copied, and lacks {chosen:?}",
                self.host
            ));
            let (node, key) = (self.host.clone(), Some(name.to_string()));
            state.violation.get_or_insert(Violation {
                oracle: HANDED_OVER,
                sentence,
                node,
                key,
                at: hooks::now(),
            });
        }
    }

    fn sees_confirmed(&self, layout: &Layout, partitions: &PartitionSet, age: Duration) {
        self.oracles.on_confirmed(&self.host, layout, partitions, age);
    }

    fn sees(&self, fact: Fact<'_>) {
        let state = &mut *self.oracles.0.lock();
        if state.violation.is_some() {
            return;
        }
        state.facts += 1;
        let system_key = key_of(&fact).filter(|name| name.bucket.as_str() == SYSTEM_BUCKET);
        state.system_partitions.extend(system_key.map(ObjectName::partition));
        if let Err(Wrong { oracle, sentence }) = state.check(&self.host, fact) {
            let key = key_of(&fact).map(ToString::to_string);
            let node = self.host.clone();
            let about = key.as_deref().map(|key| format!("{key}: ")).unwrap_or_default();
            let sentence = format!("{about}{}", state.with_names(&format!("{node} {sentence}")));
            state.violation = Some(Violation { oracle, sentence, node, key, at: hooks::now() });
        }
    }
}

fn key_of<'a>(fact: &Fact<'a>) -> Option<&'a ObjectName> {
    match fact {
        Fact::Accepted { name, .. }
        | Fact::Forgot { name }
        | Fact::Purged { name, .. }
        | Fact::Told { name, .. }
        | Fact::StoodBy { name, .. }
        | Fact::Asks { name, .. }
        | Fact::Confirmed { name, .. }
        | Fact::FoundNothing { name, .. }
        | Fact::Proposed { name, .. }
        | Fact::Chosen { name, .. }
        | Fact::Served { name, .. }
        | Fact::Acknowledged { name, .. } => Some(name),
        Fact::Opened { .. }
        | Fact::Refilled { .. }
        | Fact::Promised { .. }
        | Fact::Configured(_)
        | Fact::Led { .. } => None,
    }
}

impl State {
    fn check(&mut self, host: &str, fact: Fact<'_>) -> Result<(), Wrong> {
        match fact {
            Fact::Opened { node, promised, purged, holds, lost } => {
                let holds = holds.map(|holds| self.with_lost(node, holds, lost));
                return self.on_opened(host, node, (promised, purged), holds.as_deref(), lost);
            }
            Fact::Configured(layout) => {
                let host = self.hosts.entry(host.to_owned()).or_default();
                if host.layout.0 == 0
                    && !host.excused
                    && let Some(replica) = host.node.and_then(|node| self.replicas.get(&node))
                {
                    replica.check_comes_back_with(layout)?;
                }
                if layout.version < host.layout.0 {
                    let sentence =
                        format!("counts by layout {} after layout {}", layout.version, host.layout.0);
                    return Err(wrong(LAYOUTS, sentence));
                }
                let (id, moved) = self.configs.on_layout(layout)?;
                host.layout = id;
                return self.check_handed_over(layout, &moved);
            }
            _ => {}
        }
        let Some(Host { node: Some(me), lives, layout, .. }) = self.hosts.get(host) else {
            return Err(wrong(NO_INVENTION, "acts before its store was opened"));
        };
        let (me, life, layout) = (*me, *lives, *layout);
        match fact {
            Fact::Opened { .. } | Fact::Configured(_) => Ok(()),
            Fact::Promised { partition, term } => {
                self.configs.check_known(layout, partition, term)?;
                let replica = self.replicas.entry(me).or_default();
                replica.promise(partition, term);
                if replica.lost_promises.contains(partition) {
                    replica.on_voting(&PartitionSet::from_iter([partition]), hooks::now());
                }
                Ok(())
            }
            Fact::Accepted { name, ballot, record, installed } => {
                let is_copy = installed || record.version.0 != ballot;
                let is_placeholder = |object: &&Object| {
                    is_copy && self.unrecoverable.contains(&object.hash) && object.has_placeholder()
                };
                record.object().filter(|object| !is_placeholder(object)).map_or(Ok(()), check_bytes)?;
                if !installed {
                    self.configs.check_known(layout, name.partition(), ballot.term)?;
                }
                let key = self.keys.entry(name.clone()).or_insert_with(|| Key::new(name));
                let replica = self.replicas.entry(me).or_default();
                replica.on_accepted(name, key.partition(), ballot, installed)?;
                key.on_held(me, ballot, record)?;
                if installed {
                    let (partition, configs) = (key.partition(), &self.configs);
                    return key.on_given(me, ballot, |nodes| {
                        configs.holds_chosen(partition, ballot.term.config, nodes)
                    });
                }
                Ok(())
            }
            Fact::Forgot { name } => self.on_forgot(me, name),
            Fact::Purged { name, ballot, config } => self.on_purged(me, name, ballot, config),
            Fact::Refilled { partitions } => {
                self.hosts
                    .entry(host.to_owned())
                    .and_modify(|host| host.refilling = &host.refilling - partitions);
                self.replicas.entry(me).or_default().on_voting(partitions, hooks::now());
                self.on_refilled(me, layout, partitions)
            }
            Fact::Told { name, ballot } => self.replicas.entry(me).or_default().on_told(name, ballot),
            Fact::StoodBy { name, term } => {
                let replica = self.replicas.entry(me).or_default();
                replica.on_stood_by(name, term, self.facts)
            }
            Fact::Asks { name, term, question } => {
                let key = self.keys.entry(name.clone()).or_insert_with(|| Key::new(name));
                key.on_asks(term, question, self.facts);
                Ok(())
            }
            Fact::Confirmed { name, term, question, by } => self.check_confirmed(name, term, question, by),
            Fact::FoundNothing { name, config, by } => {
                let partition = name.partition();
                let told = |node: &&NodeId| {
                    self.replicas.get(node).is_some_and(|replica| {
                        let is_left_over = || {
                            let held = replica.held(name).term.config;
                            held < config && self.configs.is_new(partition, config, **node)
                        };
                        replica.told_nothing.contains(name) || is_left_over()
                    })
                };
                if let Some(node) = by.iter().find(|node| !told(node)) {
                    let sentence = format!("finds nothing and counts {node}, which has not said so");
                    return Err(wrong(MAJORITIES, sentence));
                }
                self.configs
                    .check_majority(name.partition(), config, by)
                    .map_err(|why| wrong(MAJORITIES, format!("finds nothing: {why}")))
            }
            Fact::Led { partition, term, promised_by } => {
                for node in promised_by {
                    if !self.replicas.get(node).is_some_and(|replica| replica.has_promised(partition, term)) {
                        return Err(wrong(
                            MAJORITIES,
                            format!(
                                "leads partition {partition} in term {term:?} and counts {node}, which has not promised it"
                            ),
                        ));
                    }
                }
                self.configs.check_majority(partition, term.config, promised_by).map_err(|why| {
                    wrong(MAJORITIES, format!("leads partition {partition} in term {term:?} by promises of {promised_by:?}: {why}"))
                })?;
                self.terms.entry(partition).or_default().on_led(me, life, term, promised_by)
            }
            Fact::Proposed { name, ballot, record } => {
                let key = self.keys.entry(name.clone()).or_insert_with(|| Key::new(name));
                self.terms.entry(key.partition()).or_default().check_leads(me, life, ballot.term)?;
                key.on_proposed(ballot, record)
            }
            Fact::Chosen { name, ballot, record, config, by } => {
                let key = self.keys.entry(name.clone()).or_insert_with(|| Key::new(name));
                let partition = key.partition();
                key.check_holders(ballot, by, |nodes| {
                    self.configs.check_chosen(partition, config, ballot.term.config, nodes)
                })?;
                // A later config's majority may be a part of those who made it chosen.
                let is_of_term = config == ballot.term.config && key.have_accepted(ballot, by);
                if !by.is_empty() && is_of_term {
                    self.terms.entry(partition).or_default().on_chosen(ballot.term, by)?;
                }
                key.on_chosen(ballot, record)?;
                if record.versions.is_some() || name.origin().is_some() {
                    self.check_versions(name)
                } else {
                    Ok(())
                }
            }
            Fact::Served { name, version, object } => {
                check_bytes(object)?;
                let none =
                    || wrong(ONLY_CHOSEN, format!("shows {version:?} of a key that was never written"));
                let key = self.keys.get(name).ok_or_else(none)?;
                let partition = key.partition();
                key.check_shown(version, object, |config, nodes| {
                    self.configs.is_majority_since(partition, config, nodes)
                })
            }
            Fact::Acknowledged { name, version } => {
                let chosen = self.keys.get(name).is_some_and(|key| key.has_in_lineage(version));
                let sentence = || format!("acknowledges {version:?}, which no chosen record has or follows");
                if chosen { Ok(()) } else { Err(wrong(ONLY_CHOSEN, sentence())) }
            }
        }
    }

    /// Whether everybody that was counted has answered this very question.
    fn check_confirmed(
        &self,
        name: &ObjectName,
        term: Term,
        question: u64,
        by: &[NodeId],
    ) -> Result<(), Wrong> {
        let Some(asked) = self.keys.get(name).and_then(|key| key.asked(term, question)) else {
            let sentence =
                format!("counts answers to question {question} of term {term:?}, which it does not ask");
            return Err(wrong(MAJORITIES, sentence));
        };
        let answered = |node: &NodeId| {
            let stood_by = self.replicas.get(node).and_then(|replica| replica.stood_by.get(name));
            stood_by.is_some_and(|(of, at)| *of >= term && *at > asked)
        };
        match by.iter().find(|node| !answered(node)) {
            None => Ok(()),
            Some(node) => Err(wrong(
                MAJORITIES,
                format!("counts {node} for question {question} of term {term:?}, which it has not answered"),
            )),
        }
    }

    fn on_opened(
        &mut self,
        name: &str,
        node: NodeId,
        (promised, purged): (&[Term], &[Purge]),
        holds: Option<&[Recovered]>,
        lost: Option<&Lost>,
    ) -> Result<(), Wrong> {
        let host = self.hosts.entry(name.to_owned()).or_default();
        host.node = Some(node);
        // It may come back with an older one, but not with one that is older than its promises.
        let layout = std::mem::take(&mut host.layout);
        host.lives += 1;
        host.refilling = lost.map(|lost| lost.partitions.clone()).unwrap_or_default();
        let replica = self.replicas.entry(node).or_default();
        replica.on_voting(&Partition::all().collect(), hooks::now());
        replica.lost_promises = lost.map(|lost| lost.promises.clone()).unwrap_or_default();
        let is_voter = |partition| self.configs.is_voter(layout, partition, node);
        // It dropped them, and its process ended before it said so.
        let is_purged = |name: &ObjectName, ballot: Ballot| {
            let purge = purged.get(name.partition().index());
            purge.is_some_and(|purge| ballot.term < purge.term)
                && self.keys.get(name).is_some_and(|key| key.is_tombstone(ballot))
        };
        let missing = replica.missing(promised, holds, lost, is_voter, is_purged);
        let is_complete = missing.is_none() && holds.is_some();
        if Excuse::SilentLoss.passes(Check { holds: is_complete, is_excused: host.excused }) && !is_complete {
            host.has_forgotten = true;
            return Ok(());
        }
        if let Some(missing) = missing {
            return Err(wrong(KEPT, missing));
        }
        let unreadable = holds.is_none_or(|holds| holds.iter().any(|recovered| recovered.held.is_none()));
        if !Excuse::UnreadableRecords
            .passes(Check { holds: !unreadable, is_excused: host.excused || host.misreads })
        {
            let sentence =
                "comes back and cannot read all that it holds, on a disk that keeps and reads everything";
            return Err(wrong(KEPT, sentence));
        }
        for (partition, term) in Partition::all().zip(promised).filter(|(_, term)| **term != Term::ZERO) {
            replica.promise(partition, *term);
        }
        replica.known = holds.is_some();
        let Some(holds) = holds else { return Ok(()) };
        let found = by_name(holds);
        let has_gone =
            |(name, ballot): &(&ObjectName, &Ballot)| !found.contains_key(name) && is_purged(name, **ballot);
        let gone: Vec<_> =
            replica.holds.iter().filter(has_gone).map(|(name, at)| (name.clone(), *at)).collect();
        for (name, ballot) in gone {
            if let Some(key) = self.keys.get_mut(&name) {
                key.on_purged(ballot);
            }
            replica.purged.insert(name, ballot);
        }
        replica.holds.retain(|name, _| matches!(found.get(name), Some(None)));
        replica.lost = replica.holds.keys().cloned().collect();
        for Recovered { name, held } in holds {
            let Some((ballot, record)) = held else { continue };
            let key = self.keys.entry(name.clone()).or_insert_with(|| Key::new(name));
            replica.holds.insert(name.clone(), *ballot);
            if self.inherits && host.lives == 1 {
                key.on_proposed(*ballot, record)?;
            }
            key.on_held(node, *ballot, record).map_err(|Wrong { oracle, sentence }| {
                wrong(oracle, format!("comes back with {name} and {sentence}"))
            })?;
        }
        Ok(())
    }
}

/// A body, where there is one, is what its head says.
fn check_bytes(object: &Object) -> Result<(), Wrong> {
    let Some(body) = &object.body else { return Ok(()) };
    if body.len() as u64 != object.size {
        return Err(wrong(
            BYTES,
            format!("has a body of {} bytes whose head says {}", body.len(), object.size),
        ));
    }
    if *blake3::hash(body).as_bytes() != object.hash {
        return Err(wrong(BYTES, "has a body that does not have the hash that its head names"));
    }
    Ok(())
}
