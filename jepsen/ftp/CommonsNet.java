import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.FileInputStream;
import java.io.IOException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Instant;
import java.util.Arrays;
import java.util.Random;
import org.apache.commons.net.ftp.FTPClient;
import org.apache.commons.net.ftp.FTPFile;
import org.apache.commons.net.ftp.FTPSClient;
import org.apache.commons.net.util.TrustManagerUtils;

/** Transfers, lists and removes files with Commons Net. suites.py sets the system properties. */
class CommonsNet {
  static final String NAME = "zo\u00eb \u6f22.bin"; // The escapes work in any locale.
  static FTPClient ftp;

  public static void main(String[] arguments) throws Exception {
    logIn();
    check(ftp.makeDirectory("a b") && ftp.changeWorkingDirectory("a b"));
    check(ftp.printWorkingDirectory().equals("/a b"));
    for (int size : new int[] {0, 1, 300_000, 5_000_000}) {
      transfer(size);
    }
    list(10_000_000);
    check(!ftp.retrieveFile("missing", new ByteArrayOutputStream()) && ftp.getReplyCode() == 550);
    check(ftp.rename(NAME, "f") && ftp.deleteFile("f"));
    check(ftp.changeToParentDirectory() && ftp.removeDirectory("a b") && ftp.logout());
  }

  static FTPSClient secureClient(boolean isImplicit) throws Exception {
    var trusted = KeyStore.getInstance(KeyStore.getDefaultType());
    trusted.load(null);
    try (var file = new FileInputStream(System.getProperty("certificate"))) {
      trusted.setCertificateEntry(
          "node", CertificateFactory.getInstance("X.509").generateCertificate(file));
    }
    var client = new FTPSClient(isImplicit);
    client.setTrustManager(TrustManagerUtils.getDefaultTrustManager(trusted));
    client.setEnabledProtocols(new String[] {"TLSv" + System.getProperty("version")});
    return client;
  }

  static void logIn() throws Exception {
    var tls = System.getProperty("tls");
    ftp = tls.equals("off") ? new FTPClient() : secureClient(tls.equals("implicit"));
    ftp.setControlEncoding("UTF-8");
    ftp.setDefaultTimeout(60_000);
    ftp.connect("127.0.0.1", Integer.getInteger("port"));
    check(ftp.login(System.getProperty("username"), System.getProperty("password")));
    if (ftp instanceof FTPSClient secure) {
      secure.execPBSZ(0);
      secure.execPROT("P");
    }
    if (System.getProperty("mode").equals("passive")) {
      ftp.enterLocalPassiveMode();
    }
    check(ftp.setFileType(FTPClient.BINARY_FILE_TYPE) && ftp.hasFeature("UTF8"));
  }

  /** Stores random bytes, appends them again, and reads the second half. */
  static void transfer(int size) throws IOException {
    var content = new byte[size];
    new Random(size).nextBytes(content);
    check(ftp.allocate(size) && ftp.storeFile(NAME, new ByteArrayInputStream(content)));
    check(ftp.appendFile(NAME, new ByteArrayInputStream(content)));
    var copy = new ByteArrayOutputStream();
    ftp.setRestartOffset(size);
    check(ftp.retrieveFile(NAME, copy) && Arrays.equals(copy.toByteArray(), content));
  }

  /** Checks that the library's parsers understand each kind of listing. */
  static void list(long size) throws IOException {
    var time = Instant.parse("2001-09-09T01:46:40Z");
    check(ftp.setModificationTime(NAME, "20010909014640") && ftp.mdtmInstant(NAME).equals(time));
    check(Arrays.equals(ftp.listNames(), new String[] {NAME}));
    for (var file : new FTPFile[] {ftp.listFiles()[0], ftp.mlistDir()[0], ftp.mlistFile(NAME)}) {
      check(file.isFile() && file.getName().endsWith(NAME) && file.getSize() == size);
      check(file.getTimestampInstant().toString().startsWith("2001-09-0"));
    }
  }

  static void check(boolean holds) {
    if (!holds) {
      throw new AssertionError("the last reply was " + ftp.getReplyString());
    }
  }
}
