"""Tests that programs get right answers from the portal: no page for a file, and no dropped condition."""

import hashlib
import json
import os
import shutil
from base64 import b64encode
from email.utils import formatdate

import pytest
from support.ftp_clients import PASSWORD
from support.portal import cluster, hook, user, user_with  # noqa: F401
from support.portal_cluster import Client, response_of
from support.processes import CommandFailed, run, soon
from support.servers import ok

# ruff: noqa: F811
JAVA_HEADERS = {"accept": "text/html, image/gif, image/jpeg, */*; q=0.2", "user-agent": "Java/17"}

JAVA = """
import java.net.*;
class Fetch {
  public static void main(String[] words) throws Exception {
    Authenticator.setDefault(new Authenticator() {
      protected PasswordAuthentication getPasswordAuthentication() {
        return new PasswordAuthentication(words[0], words[1].toCharArray());
      }
    });
    for (int at = 2; at < words.length; at++) {
      var call = (HttpURLConnection) new URL(words[at]).openConnection();
      var body = call.getResponseCode() == 200 ? new String(call.getInputStream().readAllBytes()) : "refused";
      System.out.println(body.replace("\\n", ""));
    }
  }
}
"""

GO = """
package main
import ("fmt"; "io"; "net/http"; "os"; "strings")
func main() {
  for _, url := range os.Args[3:] {
    request, _ := http.NewRequest("GET", url, nil)
    request.SetBasicAuth(os.Args[1], os.Args[2])
    answer, err := http.DefaultClient.Do(request)
    if err != nil { panic(err) }
    body, _ := io.ReadAll(answer.Body)
    if answer.StatusCode != 200 { body = []byte("refused") }
    fmt.Println(strings.ReplaceAll(string(body), "\\n", ""))
  }
}
"""

URLLIB = """
import sys, urllib.error, urllib.request
passwords = urllib.request.HTTPPasswordMgrWithDefaultRealm()
passwords.add_password(None, sys.argv[3].split("/files")[0], *sys.argv[1:3])
for url in sys.argv[3:]:
    try:
        answer = urllib.request.build_opener(urllib.request.HTTPBasicAuthHandler(passwords)).open(url)
        print(answer.read().decode().replace("\\n", ""))
    except urllib.error.HTTPError:
        print("refused")
"""


def fetch_each(line, urls):
    def fetch(url):
        try:
            return run(*line, url).replace("\n", "")
        except CommandFailed:
            return "refused"

    return [fetch(url) for url in urls]


def fetch_with(program, user, urls, folder):
    """Returns the body that a program at its defaults takes from each address, or `refused`."""
    certificate, login = user.cluster.certificate, [user.name, PASSWORD]
    environment = {name: value for name, value in os.environ.items() if "proxy" not in name.lower()}
    environment["SSL_CERT_FILE"] = str(certificate)

    match program:
        case "curl":
            return fetch_each(["curl", "-fsL", "--noproxy", "*", "--cacert", certificate, "-u", ":".join(login)], urls)
        case "wget":
            options = ["--no-proxy", f"--ca-certificate={certificate}", f"--user={login[0]}", f"--password={login[1]}"]
            return fetch_each(["wget", "-qO-", *options], urls)
        case "python3":
            line = ["python3", "-c", URLLIB]
        case "go":
            (folder / "fetch.go").write_text(GO)
            line = ["go", "run", folder / "fetch.go"]
        case "java":
            (folder / "Fetch.java").write_text(JAVA)
            store = ["-keystore", folder / "trust", "-storepass", "secret"]
            run("keytool", "-importcert", "-noprompt", "-file", certificate, *store)
            trust = [f"-Djavax.net.ssl.trustStore={folder}/trust", "-Djavax.net.ssl.trustStorePassword=secret"]
            line = ["java", *trust, folder / "Fetch.java"]
    return run(*line, *login, *urls, env=environment).splitlines()


@pytest.mark.parametrize(
    "program", ["curl", "wget", "python3", *(pytest.param(name, marks=pytest.mark.long) for name in ["java", "go"])]
)
def test_a_program_at_its_defaults_gets_data_or_an_error(user, tmp_path, program):
    if not shutil.which(program):
        pytest.skip(f"{program} is not installed")
    (user.home / "a").write_text("content")
    owner = user.browser()
    file, locked, folder = (
        owner.share("/a", "file"),
        owner.share("/a", "file", password=PASSWORD),
        owner.share("/", "folder"),
    )

    paths = ["/files/a", f"{locked}/a", "/files/", folder, "/api/v2/user/token", file, "/receipts.csv", "/browse/a"]
    bodies = fetch_with(program, user, [user.cluster.url() + path for path in paths], tmp_path)

    assert bodies[:2] == ["content"] * 2
    assert [[entry["name"] for entry in json.loads(body)] for body in bodies[2:4]] == [["a"]] * 2
    assert "access_token" in json.loads(bodies[4])
    assert bodies[5:] == ["refused"] * 3


def test_accepting_html_gets_a_program_no_page(user):
    (user.home / "a").write_text("content")
    owner, java = user.browser(), Client(user.cluster)
    java.headers.update(JAVA_HEADERS)
    file, locked = owner.share("/a", "file"), owner.share("/a", "file", password="x")

    paths = ["/files/a", "/files/?zip=true", "/api/v2/user/token", "/receipts.csv", f"{locked}/a", locked]
    assert {(it.status_code, "www-authenticate" in it.headers) for it in map(java.get, paths)} == {(401, True)}

    pointer = java.get(file)
    assert (pointer.status_code, pointer.headers["location"]) == (406, f"{file}/a")
    assert owner.get("/api/v2/user/dirs").status_code == 401


def test_an_unchanged_file_gets_304_and_leaves_no_event(user):
    client = user.basic()
    ok(client.put("/files/a", data=b"one"))
    link = user.browser().share("/a", "file", max_uses="1")
    known = client.head("/files/a").headers

    conditions = [{"if-none-match": f'"x", W/{known["etag"]}'}, {"if-modified-since": known["last-modified"]}]
    for condition in conditions:
        answers = [send("/files/a", headers=condition) for send in [client.get, client.head]]
        answers.append(Client(user.cluster).get(f"{link}/a", headers=condition))
        assert {(it.status_code, it.headers["etag"], it.content) for it in answers} == {(304, known["etag"], b"")}

    user.await_logout()
    assert user.events("kind=download") == []
    assert Client(user.cluster).get(f"{link}/a").content == b"one"


def test_a_replacement_with_an_older_time_counts_as_changed(user):
    client = user.basic()
    ok(client.put("/files/a", data=b"one", headers={"x-sftpgo-mtime": "2000000000"}))
    known = client.head("/files/a").headers
    ok(client.put("/files/a", data=b"two", headers={"x-sftpgo-mtime": "1000000000"}))

    def get(**headers):
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        answer = client.get("/files/a", headers=headers | {"range": "bytes=1-"})
        return answer.status_code, answer.content if answer.ok else None

    assert get(if_modified_since=known["last-modified"]) == get(if_none_match=known["etag"]) == (206, b"wo")
    assert get(if_unmodified_since=known["last-modified"]) == get(if_match=known["etag"]) == (412, None)
    assert get(if_range=known["last-modified"]) == get(if_range=known["etag"]) == (200, b"two")
    assert get(if_unmodified_since="yesterday") == (400, None)
    assert get(if_unmodified_since=formatdate(4e9, usegmt=True)) == (200, b"two")
    assert client.head("/files/a", headers={"if-match": known["etag"]}).status_code == 412
    assert client.get("/files/", headers={"if-match": known["etag"]}).status_code == 412


def test_a_change_that_cannot_check_if_none_match_is_refused(user):
    client, only_new = user.basic(), {"if-none-match": "*"}
    ok(client.put("/files/a", data=b"x"))

    refused = [client.delete("/files/a", headers=only_new), client.post("/files/a?rename=b", headers=only_new)]
    assert ([it.status_code for it in refused], user.stored()) == ([501, 501], {"a": b"x"})
    assert [client.put("/files/d/e/?parents=true", headers=only_new).status_code for _ in range(2)] == [201, 412]


@pytest.mark.parametrize(
    ("header", "algorithm", "form"),
    [
        ("content-md5", "md5", "{}"),
        ("digest", "md5", "MD5={}"),
        ("digest", "sha256", "SHA-256={}"),
        ("content-digest", "sha512", "sha-512=:{}:"),
        ("repr-digest", "sha1", "unixsum=:AA==:, sha=:{}:"),
    ],
)
def test_each_kind_of_digest_is_checked(user, header, algorithm, form):
    client, digest = user.basic(), {header: form.format(b64encode(hashlib.new(algorithm, b"right").digest()).decode())}
    assert (client.put("/files/a", data=b"wrong", headers=digest).status_code, user.stored()) == (400, {})
    assert client.put("/files/a", data=b"right", headers=digest).status_code == 201

    script = user.script()
    in_part = [script.post("/api/v2/user/files", files={"filenames": ("b", it, "", digest)}) for it in [b"x", b"right"]]
    assert [it.status_code for it in in_part] == [400, 201]


def test_a_digest_that_cannot_be_checked_is_refused(user):
    assert user.basic().put("/files/a", data=b"x", headers={"digest": "crc32c=AAAAAA=="}).status_code == 400

    body = b"1\r\nx\r\n0\r\ncontent-md5: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
    assert user.basic().put("/files/a", data=iter([b"x"]), headers={"trailer": "Content-MD5"}).status_code == 400
    with user.raw("PUT /files/a", "transfer-encoding: chunked\r\n", body) as line:
        assert response_of(line).status == 400
    assert user.stored() == {}


@pytest.mark.parametrize(("first", "second", "status"), [("März 1", "März 2", 409), ("", "", 400)])
def test_no_resume_joins_two_files(user, first, second, status):
    client, one, other = user.basic(), os.urandom(4 << 20), os.urandom(4 << 20)
    with user.uploading("a", one, 2 << 20, tag=first):
        soon(lambda: user.cluster.get(f"uploads?username={user.name}") != [])
    (kept,) = soon(
        lambda: (
            [it["kept_size"] for it in user.cluster.get(f"uploads?username={user.name}") if not it["in_use"]] or False
        )
    )

    headers = {"upload-tag": second.encode(), "content-range": f"bytes {kept}-{len(other) - 1}/{len(other)}"}
    assert (client.put("/files/a", data=other[kept:], headers=headers).status_code, user.stored()) == (status, {})


def test_a_part_that_is_announced_in_another_way_is_not_stored_as_the_file(user):
    client = user.basic()
    parts = [{"upload-offset": "2"}, {"upload-length": "4"}, {"range": "bytes=2-"}, {"upload-complete": "?0"}]
    parts += [{"upload-incomplete": "?1"}, {"x-update-range": "append"}]

    assert [client.put("/files/a", data=b"cd", headers=part).status_code for part in parts] == [400] * 6
    assert (client.put("/files/a", data=iter([b"cd"]), headers=parts[1]).status_code, user.stored()) == (400, {})
    ok(client.put("/files/a", data=b"abcd", headers={"upload-offset": "0", "upload-length": "4"}))


@pytest.mark.parametrize("path", ["/files/a", "/files/?zip=true"])
def test_a_download_breaks_if_another_program_rewrites_its_file(user, path):
    (user.home / "a").write_bytes(bytes(32 << 20))
    os.utime(user.home / "a", (1e9, 1e9))

    with user.basic().get(path, stream=True) as answer, (user.home / "a").open("r+b", buffering=0) as file:
        chunks = answer.iter_content(1 << 20)
        next(chunks)
        file.write(b"new")
        pytest.raises(OSError, list, chunks)


def test_parents_are_made_without_the_right_to_list(user_with):
    user = user_with(permissions={"/": ["list"], "/in": ["upload", "create_dirs"]})
    (user.home / "in").mkdir()
    (user.home / "in/file").write_text("x")
    client = user.basic()

    assert [client.put("/files/in/a/b/?parents=true").status_code for _ in range(2)] == [201, 201]
    ok(user.script().post("/api/v2/user/files/upload?path=/in/c/d/e&mkdir_parents=true", data=b"x"))
    assert (user.home / "in/a/b").is_dir() and (user.home / "in/c/d/e").is_file()

    refused = [client.put(f"/files/{path}/?parents=true") for path in ["in/file", "in/file/a", "out/a"]]
    assert [it.status_code for it in refused] == [409, 409, 403]
    assert "cannot be made: permission denied" in refused[2].text
