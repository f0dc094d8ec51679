//! Tests that the import accepts the different ways to write a cell value, such as a date or a size, and refuses
//! ambiguous values.

use flotilla_sql_import::source::Format;
use serde_json::Value;

fn read(field: &str, mapping: &str, cell: &str) -> Value {
    crate::rows(format!("login\t{field}\nann\t{cell}"), Format::Csv, mapping).unwrap().remove(0)
}

/// Asserts that each of the `|`-separated values in `cells` is imported as `expected` in the user field `field`.
fn same(field: &str, mapping: &str, cells: &str, expected: impl Into<Value>) {
    let expected = expected.into();
    for cell in cells.split('|') {
        let user = read(field, mapping, cell);
        assert!(user.is_object() && user[field] == expected, "{cell}: {user}");
    }
}

fn refused(field: &str, mapping: &str, cells: &str, why: &str) {
    for cell in cells.split('|') {
        let said = read(field, mapping, cell);
        assert!(said.as_str().is_some_and(|said| said.contains(why)), "{cell}: {said}");
    }
}

#[test]
fn dates_in_any_spelling_are_one_moment_or_name_their_doubt() {
    let (field, noon, midnight) = ("expiration_date", 1_801_310_400_000u64, 1_801_353_599_999u64);
    same(
        field,
        "",
        "2027-01-30|30.01.2027|30.1.2027|1/30/2027|30/01/2027|2027/01/30|20270130|30 Jan 2027|30-JAN-2027|January 30, 2027|Sat, Jan 30, 2027",
        midnight,
    );
    same(
        field,
        "",
        "2027-01-30 12:00|2027-01-30T12:00:00Z|2027-01-30 13:00:00+01|2027-01-30T07:00:00.000-05:00|2027-01-30 17:30:00 +0530|2027-01-30 17:30+05:30|2027-01-30 12:00:00 UTC|1/30/2027 12:00 PM|1801310400|1801310400000",
        noon,
    );
    same(field, "", "1/30/2027 12:00:00\u{202f}PM|30\u{a0}Jan\u{a0}2027 12:00|2027-01-30 07:00\u{2212}05:00", noon);
    same(field, "fields.expiration_date.unit = 'spreadsheet'", "46417", midnight);
    same(field, "date_order = 'mdy'", "02/01/2027", midnight + 2 * 86_400_000);
    same(field, "", "|0|-1|NULL|Never|0000-00-00|9999-12-31 23:59:59|infinity", Value::Null);
    same(field, "", "1969-07-20", 1);
    refused(field, "", "01/02/2027", "--date-order");
    refused(field, "", "46417", "--unit");
    refused(field, "", "30.01.27|2027-02-30|soon|NaN", "not a date");
}

#[test]
fn numbers_in_any_spelling_are_one_limit_or_name_their_doubt() {
    same(
        "quota_size",
        "",
        "1572864|1,572,864|1.572.864,00|1 572 864|1'572'864|1572864.0|1.572864e+06|1.5 MiB|1.5 MB|1,5M|1536kib",
        3 << 19,
    );
    same("quota_size", "", "|0|-1|-1.00|\\N|Unlimited", Value::Null);
    same("quota_files", "", "1,200|1.200|1200.00", 1200);
    same("upload_bandwidth", "", "1049|1 MiB/s", 1049);
    same("upload_bandwidth", "", "500|500 KB|500kb/s|0.5 MB", 500);
    same("upload_bandwidth", "fields.upload_bandwidth.unit = 'KB'", "500", 500);
    same("upload_bandwidth", "fields.upload_bandwidth.unit = 'B'", "1", 1);
    refused("quota_size", "", "500", "--unit quota_size=MiB");
    refused("quota_size", "", "1,500 GB|1.000", "thousands or a fraction");
    refused("quota_files", "", "-2|many|1.5|1.2.3|1e30|inf", "quota_files");
}

#[test]
fn who_is_switched_off_at_the_source_is_off_here() {
    same("status", "", "0|FALSE|f|No|Disabled", 0);
    same("status", "", "1|TRUE|Active", Value::Null);
    same("status", "fields.status.yes = ['ja']", "nein|", 0);
    refused("status", "", "|2|pending", "yes = [");
    assert_eq!(read("locked", "", "Y")["status"], 0);
    refused("deleted_at", "", "2020-01-01|t", "deleted at the source");
}

#[test]
fn no_text_that_may_be_a_hash_becomes_a_password_unless_all_are_said_to_be() {
    let (hex, base64) = ("5ebe2294ecd0e0f08eab7690d2a6ee69", "Xr4ilOzQ4PCOq3aQ0qbuaQ==");
    for text in [hex, base64, "tIPfkZoSFpA/w", "$2y$10$cutoff", "{SSHA}short"] {
        let said = read("password", "password_formats = ['clear']", text);
        assert!(said.as_str().is_some_and(|said| !said.contains(text)), "{said}");
        assert_eq!(read("password", "password_formats = ['all-clear']", text)["clear"], text);
    }
    same(
        "password",
        "password_formats = ['md5']",
        &format!("{hex}|{}|{base64}", hex.to_uppercase()),
        format!("{{MD5}}{hex}"),
    );
    refused("password", "", "correct horse", "--password-format clear");
}

#[test]
fn a_des_hash_is_taken_only_on_request_and_never_as_the_password() {
    let cells = "tIPfkZoSFpA/w|{crypt}tIPfkZoSFpA/w";
    refused("password", "password_formats = ['clear']", cells, "--password-format des");

    let des = "password_formats = ['all-clear', 'des']";
    same("password", des, cells, "{CRYPT}tIPfkZoSFpA/w");
    refused("password", des, "tIPfkZoSFpA/x", "damaged");
    assert_eq!(read("password", des, "!tIPfkZoSFpA/w"), serde_json::json!({"username": "ann"}));
}

#[test]
fn the_rest_of_a_home_is_its_start_folder_if_it_can_be_one() {
    for (rest, start) in [("in", Some("/in")), ("a//./%username%/", Some("/a/ann")), ("", None), ("../in", None)] {
        let user = read("home_dir", "", &format!("/ftp/ann/./{rest}"));
        assert_eq!((user["home_dir"].as_str(), user["filters"]["start_directory"].as_str()), (Some("/ftp/ann"), start));
    }
}

#[test]
fn an_encoded_clear_password_is_decoded_or_refused() {
    let clear = "password_formats = ['clear']";
    for cell in ["{PLAIN}secret", "{PLAIN.B64}c2VjcmV0", "{clear.base64}c2VjcmV0", "{PLAIN.HEX}736563726574"] {
        assert_eq!(read("password", clear, cell)["clear"], "secret", "{cell}");
    }
    refused("password", clear, "{PLAIN.B64}!|{PLAIN.HEX}ff|{PLAIN.B32}ONSWG4TFOQ", "cannot be decoded");
}

#[test]
fn homes_move_by_whole_components_and_the_longest_folder_wins() {
    let moved = "homes = { '/srv' = '/a', '/srv/ftp/' = '/b', '.' = '/c' }";
    same("home_dir", moved, "/srv/ftp/ann|/srv//ftp/ann/|/srv/ftp/%username%|/srv/ftp/ann/./in", "/b/ann");
    same("home_dir", moved, "/srv/ftp2", "/a/ftp2");
    same("home_dir", moved, "ann|./ann", "/c/ann");
    refused("home_dir", moved, "../ann|/srv/../etc", "contains ..");
}
