// A lock on a lease, broken by a paused holder: node examples/lock.mjs
// The same lock with a fencing token:           node examples/lock.mjs --fenced
import * as fc from 'fast-check'
import { linearizable, simulate } from 'skedia/testing'

const isFenced = process.argv.includes('--fenced')
const lockKey = Buffer.from('/mine/lock')
const counterKey = Buffer.from('/mine/counter')

/** Waits for the lock. The token is the revision at which this holder created the key. */
async function acquire({ store, sleep }) {
  for (; ; await sleep(250)) {
    const lease = await store.leaseGrant(2)
    const { succeeded, revision } = await store.txn({
      compare: [{ key: lockKey, target: 'create', operator: '=', value: 0 }],
      success: [{ type: 'put', key: lockKey, value: lockKey, lease }],
      failure: [],
    })
    if (succeeded) return { token: revision }
  }
}

/** Increments the counter under the lock. Returns the new value, or undefined if nothing was written. */
async function increment({ store, sleep }, pauseMs) {
  const { token } = await acquire({ store, sleep })
  const isHolder = { key: lockKey, target: 'create', operator: '=', value: token }
  const { kvs } = await store.range({ key: counterKey })
  const next = Number(Buffer.from(kvs[0]?.value ?? '0')) + 1
  await sleep(pauseMs) // a garbage collection, or a suspended virtual machine
  const { succeeded } = await store.txn({
    compare: isFenced ? [isHolder] : [],
    success: [{ type: 'put', key: counterKey, value: Buffer.from(`${next}`) }],
    failure: [],
  })
  await store.txn({ compare: [isHolder], success: [{ type: 'delete', key: lockKey }], failure: [] })
  return succeeded ? next : undefined
}

const counter = {
  init: () => 0,
  step: (count, _input, output) => [output === count + 1, count + 1],
}

const pauses = fc.array(fc.nat(4).map((seconds) => seconds * 1000), { minLength: 2, maxLength: 3 })

const property = fc.property(pauses, async (pausesMs) => {
  const history = []
  const work = async (context, pauseMs, index) => {
    const callMs = context.nowMs()
    const output = await increment(context, pauseMs)
    if (output !== undefined)
      history.push({ client: `worker${index}`, input: 'increment', output, callMs, returnMs: context.nowMs() })
  }
  const task = (context) => Promise.all(pausesMs.map((pauseMs, index) => work(context, pauseMs, index)))
  const run = await simulate([], { task })
  // A run without faults is inconclusive about the store, but an error in the task is still a violation.
  if (run.verdict.result === 'violated') linearizable(run)
  // If every worker outlasts its lease, fencing refuses all writes, and there is nothing to check.
  fc.pre(history.length > 0)
  linearizable(history, counter, { onInconclusive: 'fail' })
})

function onAllRunsComplete({ failed, counterexample, errorInstance }) {
  console.log(failed ? `pauses of ${counterexample[0].join(' and ')} ms: ${errorInstance.message}` : 'held')
  process.exitCode = failed ? 1 : 0
}

// This plugin replaces fast-check's own report, which would throw.
await fc.assert(property, { numRuns: 5, seed: 1, noDefaultPlugins: true, plugins: [() => ({ onAllRunsComplete })] })
