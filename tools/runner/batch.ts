/**
 * Runs the test files in SKEDIA_TEST_FILES one after another in this process. Most files spend less time in
 * their tests than Node needs to load and optimise tap and the code under test.
 */
import asyncHooks from 'node:async_hooks'
import { syncBuiltinESMExports } from 'node:module'

// tap tracks every promise, only to tell which test an uncaught error belongs to. That costs a quarter of a
// simulation's time. Such an error now ends the process, which fails the batch.
const inactiveHook: asyncHooks.AsyncHook = { enable: () => inactiveHook, disable: () => inactiveHook }
// Disable only tap's hook, which is the only one with a `destroy` callback. The code under test needs its own
// hooks.
const { createHook } = asyncHooks
asyncHooks.createHook = (callbacks) => (callbacks.destroy ? inactiveHook : createHook(callbacks))
syncBuiltinESMExports()
const root = (await import('tap')).default
const { disableTapTimeouts } = await import('./tap-timeouts.ts')
disableTapTimeouts()

/** Each file is a subtest, which receives what the file calls on tap's root object. */
const redirected = [
  'test',
  'before',
  'after',
  'beforeEach',
  'afterEach',
  'teardown',
  'setTimeout',
  'testdir',
  'ok',
  'pass',
] as const

const addFile = root.test.bind(root)
for (const path of process.env['SKEDIA_TEST_FILES']?.split(' ') ?? []) {
  const before = process.cpuUsage()
  const file = addFile(path, async (t) => {
    for (const name of redirected) Object.assign(root, { [name]: t[name].bind(t) })
    await import(`../../${path.replace(/\.ts$/, '.js')}`)
  })
  if ((await file)?.count === 0) root.fail(`${path} contains no test`)
  const { user, system } = process.cpuUsage(before)
  root.comment(`cpu: ${((user + system) / 1e6).toFixed(1)} s ${path}`)
}
