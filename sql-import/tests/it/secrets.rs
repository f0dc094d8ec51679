//! Tests that no suggestion and no refusal shows a password.

use flotilla_sql_import::mapping::Mapping;
use flotilla_sql_import::source::{Format, Source};
use flotilla_sql_import::suggest;

use crate::{file, rows};

fn suggestion(text: &str) -> String {
    let file = file(text);
    let source = Source::File(file.path().into(), Format::Csv);
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(suggest::mapping(&source, Mapping::default())).unwrap()
}

#[test]
fn a_file_without_a_header_is_described_by_column_numbers() {
    let text = suggestion("ann,Tiger\nbob,Sommer\n");

    assert!(text.contains("#1, #2") && !text.contains("ann") && !text.contains("Tiger"), "{text}");
}

#[test]
fn a_row_that_passes_for_a_header_shows_no_password() {
    for table in [
        "admin,Tiger,user\n",
        "user,Tiger,/srv/a\n",
        "ann,Tiger,user\nbob,Sommer,user\n",
        "user,Tiger-1\nbob,Sommer-2\n",
    ] {
        let text = suggestion(table);

        assert!(text.contains("not used: #2") && !text.contains("Tiger"), "{text}");
    }
}

#[test]
fn repeated_words_are_shown_only_under_the_name_of_a_state() {
    let text = suggestion("login,tila,estado\na,Tiger,ALTA\nb,Tiger,ALTA\nc,Sommer,BAJA\nd,Sommer,BAJA\n");

    assert!(text.contains("\"BAJA\" (2)") && !text.contains("Tiger"), "{text}");
}

#[test]
fn a_misread_line_is_refused_without_its_password() {
    let passwd = Format::Passwd { shadow: None, min_uid: 0 };
    for (text, format) in [
        ("ann:pa:Tiger", Format::UsersConf),
        ("ann Tiger:1001", Format::UsersConf),
        ("ann,Tiger", Format::UsersConf),
        ("ann,Tiger,12:00", passwd),
        ("ann:Tiger:1:1:Ann B:/home/ann:", Format::TahoeAccounts),
        ("login,password\nann,$Tiger$x", Format::Csv),
    ] {
        let found = rows(text, format, "").unwrap();

        assert!(found[0].as_str().is_some_and(|refusal| !refusal.contains("Tiger")), "{found:?}");
    }
}
