/** Each mistake is found ten times of ten, and each correct manifest holds twenty times of twenty. */
import t from 'tap'
import { skipFile } from '../../../lib/platform/testing/skip.ts'
import { webCasesConformance } from './web-cases.conformance.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')
t.setTimeout(7_000_000)
await webCasesConformance(t, { correct: 20, mistaken: 10 })
