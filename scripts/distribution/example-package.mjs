#!/usr/bin/env node
// Builds the unpacked `robustmq` package in dist/robustmq, on which the examples depend.
import { join } from 'node:path';
import { buildWorkspace, writeArtefact } from './artefact.mjs';
import { root } from '../run.mjs';

buildWorkspace();
await writeArtefact(join(root, 'dist/robustmq'), { platform: `${process.platform}-${process.arch}` });
