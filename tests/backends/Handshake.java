import java.io.FileInputStream;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLServerSocket;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;

/** A server with the keystore and a client with the PEM key verify each other, on loopback. */
public class Handshake {
    public static void main(String[] arguments) throws Exception {
        char[] password = Files.readString(Path.of("password")).strip().toCharArray();
        KeyStore server = KeyStore.getInstance("PKCS12");
        server.load(new FileInputStream("store"), password);

        Certificate certificate = read("certificate");
        String pem = Files.readString(Path.of("key")).replaceAll("-----[A-Z ]+-----", "");
        var encoded = new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(pem));
        var keys = KeyFactory.getInstance(certificate.getPublicKey().getAlgorithm());
        KeyStore client = empty();
        client.setKeyEntry("own", keys.generatePrivate(encoded), password, new Certificate[] {certificate});

        InetAddress loopback = InetAddress.getByAddress("127.0.0.1", new byte[] {127, 0, 0, 1});
        var listener = (SSLServerSocket) context(server, password).getServerSocketFactory().createServerSocket(0, 1, loopback);
        listener.setNeedClientAuth(true);
        Thread serving = new Thread(() -> {
            try (var accepted = listener.accept()) {
                accepted.getOutputStream().write(42);
            } catch (Exception error) {
                error.printStackTrace();
            }
        });
        serving.setDaemon(true);
        serving.start();
        var socket = (SSLSocket) context(client, password).getSocketFactory().createSocket(loopback, listener.getLocalPort());
        var parameters = socket.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        socket.setSSLParameters(parameters);
        System.out.println(socket.getInputStream().read() + " " + server.aliases().nextElement());
    }

    static Certificate read(String file) throws Exception {
        return CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(file));
    }

    static KeyStore empty() throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        return store;
    }

    static SSLContext context(KeyStore own, char[] password) throws Exception {
        KeyStore roots = empty();
        roots.setCertificateEntry("root", read("root"));
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(roots);
        var keys = KeyManagerFactory.getInstance("SunX509");
        keys.init(own, password);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
        return context;
    }
}
