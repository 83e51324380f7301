/** Records how kube-apiserver treats generated CEL expressions, and compares Skedia with a recording. */
import { appendFileSync, readFileSync } from 'node:fs'
import { trusted } from '../../../lib/api/meta/json.ts'
import { seededRandom } from '../../../lib/platform/random.ts'
import { startUpstreamServer } from '../servers.ts'
import { edgeCases, edgeSubject } from './edge-cases.ts'
import { generateExpression } from './expressions.ts'
import {
  differingAspect,
  type MeasuredBatch,
  type CelMeasurement,
  measureSkedia,
  upstreamDefectOf,
} from './measurement.ts'
import { generateSubject, type RuleSubject } from './subjects.ts'
import { measureUpstream } from './upstream-probe.ts'

const batchSize = 125
const expressionLengthMax = 600

export interface CelDifference {
  readonly aspect: string
  /** Set if the difference is deliberate. */
  readonly upstreamDefect: string | undefined
  readonly kubernetes: CelMeasurement
  readonly skedia: CelMeasurement
}

/** Appends each batch to the file: a line with its subject, and then a line for each expression. */
export async function recordExpressions(file: string, seed: number, count: number): Promise<void> {
  await using server = await startUpstreamServer('1.34')
  const record = async (
    name: string,
    subject: RuleSubject,
    expressions: readonly string[],
  ): Promise<void> => {
    const measurements = await measureUpstream(server, name, subject, expressions)
    appendFileSync(file, [subject, ...measurements].map((line) => `${JSON.stringify(line)}\n`).join(''))
  }
  await record(
    'edges',
    edgeSubject,
    edgeCases.map((expression) => `'=%s'.format([${expression}])`),
  )
  for (let batch = 0; batch * batchSize < count; batch += 1) {
    const random = seededRandom(BigInt(seed)).fork(`batch ${batch}`)
    const subject = generateSubject(random)
    const expressions = new Set<string>()
    while (expressions.size < Math.min(batchSize, count - batch * batchSize)) {
      const expression = generateExpression(random, subject)
      if (expression.length <= expressionLengthMax) expressions.add(expression)
    }
    await record(`batch${batch}s`, subject, [...expressions])
  }
}

export function readRecording(file: string): readonly MeasuredBatch[] {
  const batches = readFileSync(file, 'utf8')
    .trim()
    .split(/\n(?=\{"schema")/)
  return batches.map((batch) => {
    const [subject, ...measurements] = batch.split('\n').map((line) => JSON.parse(line))
    return trusted<MeasuredBatch>({ ...subject, measurements })
  })
}

export function celDifferences(batches: readonly MeasuredBatch[]): readonly CelDifference[] {
  const differences: CelDifference[] = []
  for (const batch of batches) {
    for (const kubernetes of batch.measurements) {
      const skedia = measureSkedia(batch, kubernetes.expression)
      const aspect = differingAspect(kubernetes, skedia)
      if (aspect !== undefined)
        differences.push({ aspect, upstreamDefect: upstreamDefectOf(kubernetes), kubernetes, skedia })
    }
  }
  return differences
}
