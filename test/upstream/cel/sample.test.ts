import t from 'tap'
import { edgeCases } from './edge-cases.ts'
import { celDifferences, readRecording } from './search.ts'

void t.test(
  'the recorded expressions have the result, estimate and cost that they have in Kubernetes',
  async (t) => {
    const batches = readRecording('test/upstream/cel/sample.jsonl')
    t.equal(batches.flatMap(({ measurements }) => measurements).length, edgeCases.length + 1500)
    t.same(
      celDifferences(batches).filter(({ upstreamDefect }) => upstreamDefect === undefined),
      [],
    )
  },
)
