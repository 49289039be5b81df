export const secret = 'replace-this-with-a-long-random-text';
export const peers = { 1: '127.0.0.1:7101', 2: '127.0.0.1:7102', 3: '127.0.0.1:7103' };
