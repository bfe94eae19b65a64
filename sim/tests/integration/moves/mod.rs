//! A cluster grows, shrinks and heals itself while clients work, whatever befalls those who plan it.

mod bed;
mod change;
mod growth;
mod load;
mod lost_nodes;
mod outages;
mod spread_repair;
mod unreadable_objects;
