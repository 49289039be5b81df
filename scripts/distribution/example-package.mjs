#!/usr/bin/env node
// Builds the unpacked `robustmq` package in dist/robustmq, on which the examples depend.
import { join } from 'node:path';
import { root } from '../run.mjs';
import { buildWorkspace, writeArtefact } from './artefact.mjs';

buildWorkspace();
await writeArtefact(join(root, 'dist/robustmq'), { platform: `${process.platform}-${process.arch}` });
