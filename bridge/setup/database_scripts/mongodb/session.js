// The proof: logs in as Vault's user, and reads until the server refuses, or the time is over.
let own = app;
if (route === "address") own = new Mongo(`mongodb://@address@/${query}`).getDB("@database@");
own.auth(login, password);
print("proof:in");

const names = own.getCollectionNames().filter(name => !name.startsWith("system."));
const collection = own.getCollection(names[0] ?? "none");
collection.findOne();
print("proof:read");

for (let round = 0; round < seconds * 5; round++) {
  sleep(200);
  collection.findOne();
}
print("proof:usable");
