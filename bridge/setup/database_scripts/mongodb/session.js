// The proof: logs in as Vault's user, and reads until the server refuses, or the time is over.
let own = app;
if (route === "address") own = new Mongo(uri).getDB("@database@");
own.auth(login, password);
print("proof:in");

// A user may have rights on some collections only, or only write.
const privileges = own.runCommand({connectionStatus: 1, showPrivileges: true}).authInfo.authenticatedUserPrivileges;
const readable = privileges.find(({resource, actions}) => resource.db === "@database@" && actions.includes("find"));
function read() {
  if (readable) own.getCollection(readable.resource.collection || "none").findOne();
  else own.runCommand({listCollections: 1, nameOnly: true, authorizedCollections: true});
}
read();
print("proof:read");

for (let round = 0; round < seconds * 5; round++) {
  sleep(200);
  read();
}
print("proof:usable");
