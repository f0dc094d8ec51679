//! Tests the pages of automations.

use crate::fixture::{HOSTILE, HOSTILE_SHOWN, Site};

const EDIT: &str = "/automation/edit";

#[tokio::test]
async fn an_automation_is_tried_saved_edited_and_removed() {
    let site = Site::start();
    let root = site.root();
    site.add_user("ann", |_| {});
    root.get("/automations").await.shows("No automation yet");
    root.get(EDIT).await.shows("A file does not come");
    let form = root.get("/automation/edit?on=arrival").await.form(EDIT).set("name", "orders").set("move_to", "/done");
    root.submit(&form.clone().set("users", "nobody")).await.shows("ser nobody does not exist");
    let form = form.set("users", "ann\r\n").set("names", &HOSTILE.replace('/', "")).set("path", &format!("/{HOSTILE}"));
    root.confirm(&form, "would have fired 0 times").await.shows("orders is saved").shows(HOSTILE_SHOWN);

    let form = root.get("/automation/edit?name=orders").await.form(EDIT).set("disabled", "yes");
    root.confirm(&form, "Save orders?").await.shows("Disabled").shows("Move to/done").shows("Usersann");
    assert_eq!(root.submit(&form).await.form(EDIT).get("move_to"), "/done");
    root.get("/automation?name=orders&event=1").await.shows("does not match");

    let tenant = site.tenant("red");
    tenant.get("/automations").await.lacks("orders");
    assert_eq!(tenant.get("/automation?name=orders").await.status, 404);

    let removal = root.get("/automation?name=orders").await.form("/automation/remove");
    root.confirm(&removal, "No file is removed").await.shows("orders is removed").shows("No automation yet");
}
