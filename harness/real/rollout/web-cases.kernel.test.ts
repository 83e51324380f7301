import t from 'tap'
import { webCasesConformance } from './web-cases.conformance.ts'

t.setTimeout(850_000)
await webCasesConformance(t, { correct: 1, mistaken: 1 })
