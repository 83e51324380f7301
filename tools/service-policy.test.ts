import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import t from 'tap'

function runScript(body: string, path: string) {
  const script = `import * as policy from './tools/service-policy.mjs'
    import { spawnSync } from 'node:child_process'
    const path = process.argv[1]
    ${body}`
  return spawnSync(process.execPath, ['--input-type=module', '-e', script, path])
}

t.test('services are denied during the install, and the policy is removed afterwards', async (t) => {
  const path = `${t.testdir()}/policy`
  const body = 'process.exitCode = policy.withServicesDenied((env) => spawnSync(path, { env }).status, path)'
  t.equal(runScript(body, path).status, 101)
  t.notOk(existsSync(path))
})

t.test('the policy of a killed setup allows other installs, and the next run removes it', async (t) => {
  const path = `${t.testdir()}/policy`
  runScript("policy.withServicesDenied(() => process.kill(process.pid, 'SIGKILL'), path)", path)
  t.equal(spawnSync(path, ['ssh', 'start']).status, 0)
  runScript('policy.removeServicePolicy(path)', path)
  t.notOk(existsSync(path))
})

t.test("the administrator's policy is left unchanged", async (t) => {
  const path = `${t.testdir({ policy: 'exit 101' })}/policy`
  t.equal(runScript('policy.withServicesDenied(() => {}, path)', path).status, 0)
  t.equal(readFileSync(path, 'utf8'), 'exit 101')
})
