// The third-party client programs under test.

import type { ClientProgram } from './client.js';
import { MosquittoClient, mosquittoIsInstalled } from './mosquitto-client.js';
import { MqttJsClient } from './mqttjs-client.js';
import { PahoClient, PahoProcess, pythonWithPaho } from './paho-client.js';

/** Returns all installed programs, each for MQTT 3.1.1 and 5.0. */
export function clientPrograms(): ClientProgram[] {
  const versions = ['3.1.1', '5.0'] as const;
  const programs: ClientProgram[] = versions.map((version) => new MqttJsClient(version));
  if (mosquittoIsInstalled()) programs.push(...versions.map((version) => new MosquittoClient(version)));
  else process.stderr.write('skipped: mosquitto_sub is not installed (apt-get install mosquitto-clients)\n');
  const python = pythonWithPaho();
  const paho = python === undefined ? undefined : new PahoProcess(python);
  if (paho) programs.push(...versions.map((version) => new PahoClient(version, paho)));
  else process.stderr.write('skipped: paho-mqtt for Python is not installed (apt-get install python3-paho-mqtt)\n');
  return programs;
}
