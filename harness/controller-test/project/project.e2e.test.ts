import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { trusted } from '../../../lib/api/meta/json.ts'
import { nightly, skip } from '../../../lib/platform/testing/skip.ts'
import { namespaceProblem } from '../sandbox/sandbox.ts'
import { operatorCommand, operatorManifests, operatorSteps, runTestController } from './project.fixture.ts'

const timeout = 600_000
t.setTimeout(timeout)

t.test(
  'a kustomized operator with a webhook runs in place of its Deployment, and reaches its pods',
  { timeout },
  async (t) => {
    const problem = spawnSync('kubectl', ['version', '--client']).error?.message ?? (await namespaceProblem())
    if (problem) return skip(t, `needs kubectl and user namespaces: ${problem}`)
    const stub = createServer((_, response) => response.end('stub')).listen(0, '127.0.0.1')
    t.teardown(() => {
      stub.close()
    })
    await once(stub, 'listening')
    const directory = t.testdir({
      config: { 'kustomization.yaml': 'resources: [all.yaml]', 'all.yaml': operatorManifests(9443) },
      steps: operatorSteps({ role: 'primary', byAddress: 'stub', byName: 'stub' }),
      'pods.yaml': '- { selector: app=manager, exec: [{ match: db role, stdout: primary }] }',
    })
    const { status, output } = await runTestController(directory, [
      ...'--manifests config --scenario steps --pods pods.yaml --jobs 2 --settle 200ms --junit out.xml'.split(
        ' ',
      ),
      ...[
        '--stub',
        `8080:${trusted<AddressInfo>(stub.address()).port}`,
        '--only',
        'crash:1:patch:configmaps:1',
      ],
      ...['--', 'env', 'CALLS_PODS=1', ...operatorCommand],
    ])
    t.equal(status, 0, 'it finds nothing', { output })
    t.match(output, /1 of 1 perturbation injected/)
    t.match(readFileSync(`${directory}/out.xml`, 'utf8'), /failures="0"[^]*name="crash faults"><\/testcase>/)
  },
)

t.test(
  'a program that logs nothing reaches the apiserver by name, and is told what else it lacks',
  { timeout, ...nightly },
  async (t) => {
    const problem = spawnSync('nft', ['--version']).error?.message ?? (await namespaceProblem())
    if (problem) return skip(t, `needs nft and user namespaces: ${problem}`)
    const program = `
      const read = (name) => require('fs').readFileSync('/var/run/secrets/kubernetes.io/serviceaccount/' + name)
      const options = { ca: read('ca.crt'), headers: { authorization: 'Bearer ' + read('token') } }
      require('https').get('https://kubernetes.default.svc/api/v1/namespaces/boats', options, () => {
        for (const host of ['10.244.1.9', 'webhook.boats.svc']) require('net').connect(5432, host).on('error', () => {})
      })
      require('dns').lookup(require('os').hostname(), (_, address) => console.log('I am at', address))
      setInterval(() => {}, 1000)`
    const directory = t.testdir({
      'all.yaml': operatorManifests(9443),
      steps: operatorSteps(),
      'main.cjs': program,
    })
    const flags = '--manifests all.yaml --deployment manager --scenario steps --jobs 1 --timeout 15s'
    const { status, output } = await runTestController(directory, [
      ...flags.split(' '),
      '--',
      process.execPath,
      'main.cjs',
    ])
    t.equal(status, 2, 'it never serves its webhook', { output })
    t.match(output, /I am at 127.0.0.1/)
    t.match(output, /! the controller may need a server on port 5432/)
    t.match(output, /! the controller may need to connect to Service webhook on port 443/)
    t.match(readFileSync(new URL(/file:\S+/.exec(output)?.[0] ?? ''), 'utf8'), /get namespaces boats → 200/)
  },
)
