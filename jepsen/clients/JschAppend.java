import com.jcraft.jsch.ChannelSftp;
import com.jcraft.jsch.JSch;

/** Appends the local `file` to the remote one. JSch asks for the size, and writes there. */
class JschAppend {
  void main() throws Exception {
    var jsch = new JSch();
    jsch.setKnownHosts(".ssh/known_hosts");

    var session = jsch.getSession(System.getenv("NAME"), System.getenv("HOST"));
    session.setPassword(System.getenv("PASSWORD"));
    session.connect();

    try {
      var sftp = (ChannelSftp) session.openChannel("sftp");
      sftp.connect();
      sftp.put("file", "file", ChannelSftp.APPEND);
    } finally {
      session.disconnect();
    }
  }
}
