//! An operator's mistakes and bad days: backups, restores, full disks, logs. The scenarios are in `tests/operations`.

fn play(suite: &str) {
    crate::scene::script(&format!("tests/operations/{suite}.mjs"), "--binary");
}

#[test]
fn backups_restore_everything_and_damage_is_named() {
    play("backup");
}

#[test]
fn many_objects_are_backed_up_under_load_and_restored() {
    play("backup-scale");
}

#[test]
fn folders_registries_and_settings_that_do_not_belong_together_are_refused() {
    play("folders");
}

#[test]
fn a_full_disk_takes_deletes_and_revocations() {
    play("disks");
}

#[test]
fn mistakes_are_undone_and_old_data_expires() {
    play("undo");
}

#[test]
fn requests_are_logged_and_traced() {
    play("requests");
}

#[test]
fn commands_understand_what_people_type() {
    play("commands");
}

#[test]
fn certificate_authorities_are_heard() {
    play("acme");
}
