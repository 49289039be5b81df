// Prints the TypeScript types of the OpenAPI document at a URL: node generate.mjs URL

import openapiTS, { astToString } from 'openapi-typescript';

process.stdout.write(astToString(await openapiTS(new URL(process.argv[2]))));
