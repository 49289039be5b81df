// A plug-in that accepts only valid readings under sensors/, and adds the id of their publisher.

export default function validateReadings(aedes) {
  aedes.authorizePublish = (client, packet, done) => {
    // An empty payload deletes a retained message.
    if (!packet.topic.startsWith('sensors/') || packet.payload.length === 0) return done();

    const celsius = celsiusOf(packet.payload);
    if (!Number.isFinite(celsius)) return done(new Error('a reading must be JSON, such as {"celsius":21.5}'));

    packet.payload = Buffer.from(JSON.stringify({ celsius, device: client.id }));
    done();
  };
}

/** Never throws: an exception in a handler would make the client resend the message. */
function celsiusOf(payload) {
  try {
    return JSON.parse(payload).celsius;
  } catch {
    return undefined;
  }
}
