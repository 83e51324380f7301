import { spawnSync } from 'node:child_process'
import { chmodSync } from 'node:fs'
import t from 'tap'
import { skip } from '../../../lib/platform/testing/skip.ts'
import { exampleCommand, runInExample } from '../example.fixture.ts'
import { operatorCommand, operatorManifests, operatorSteps, runTestController } from './project.fixture.ts'
import { render } from './render.ts'

const timeout = 1_200_000
t.setTimeout(timeout)
const flags = '--scenario steps --settle 300ms --faults crash'.split(' ')

t.test(
  'without user namespaces, the operator gets its volumes through arguments and TMPDIR',
  { timeout },
  async (t) => {
    const directory = t.testdir({
      'all.yaml': operatorManifests(11_479),
      steps: operatorSteps(),
      bin: { unshare: '#!/bin/sh\necho not permitted >&2; exit 1' },
    })
    chmodSync(`${directory}/bin/unshare`, 0o755)
    const { status, output } = await runTestController(
      directory,
      [
        '--manifests',
        'all.yaml',
        '--deployment',
        'manager',
        '--jobs',
        '2',
        ...flags,
        '--',
        ...operatorCommand,
      ],
      { ...process.env, PATH: `${directory}/bin:${process.env['PATH']}` },
    )
    t.equal(status, 0, 'it finds nothing', { output })
    t.match(output, /user namespaces are unavailable.*not permitted[^]*runs take turns/)
  },
)

t.test('a chart is rendered with its values, and what it lacks is named', { timeout }, async (t) => {
  if (spawnSync('helm', ['version']).error) return skip(t, 'needs helm')
  const template = operatorManifests(11_479).replace(
    'kind: ConfigMap, metadata: { name: settings',
    'kind: ConfigMap, metadata: { name: {{ required "no name" .Values.name }}',
  )
  const directory = t.testdir({
    chart: {
      'Chart.yaml': '{ apiVersion: v2, name: boats, version: 1.0.0 }',
      templates: {
        'all.yaml': template
          .replace(/^\{ (api.*) \}$/gm, '--- { $1 }')
          .replaceAll('---\n--- ', '---\n# An object:\n'),
      },
    },
    steps: operatorSteps(),
    'right.yaml': 'name: settings',
    'wrong.yaml': 'name: other',
  })
  const run = (...args: readonly string[]) =>
    runTestController(directory, ['--manifests', 'chart', ...args, ...flags, '--', ...operatorCommand])
  t.match(await run(), { status: 64, output: /no name[^]*--values/ })
  t.match(await run('--values', 'wrong.yaml'), { status: 2, output: /configmap "settings" not found/ })
  t.match(await run('--values', 'right.yaml'), { status: 0 })
})

t.test("a chart is rendered for the cluster's Kubernetes version", { timeout }, async (t) => {
  if (spawnSync('helm', ['version']).error) return skip(t, 'needs helm')
  const chart = t.testdir({
    'Chart.yaml': '{ apiVersion: v2, name: boats, version: 1.0.0, kubeVersion: "<1.35.0" }',
    templates: {
      'a.yaml': 'apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: v{{ .Capabilities.KubeVersion.Minor }}',
    },
  })
  t.match(await render([chart], { kubernetesVersion: '1.33' }), { objects: [{ metadata: { name: 'v33' } }] })
  await t.rejects(render([chart], {}), /requires kubeVersion: <1.35.0/)
})

t.test('a finding in a generated scenario replays from its saved steps', { timeout }, async (t) => {
  const directory = t.testdir()
  const rest = `--save-steps '${directory}/saved' --settle 400ms --recovery 1s --faults crash --json -- node main.mjs partial-create`
  const { status, stdout } = runInExample(
    exampleCommand(directory, rest).replace('--scenario steps', '--samples steps/1-create.yaml'),
  )
  t.equal(status, 1)
  const { replay } = JSON.parse(stdout).findings.at(-1)
  t.match(runInExample(replay), { status: 1, stdout: /missing: Service default\/shop/ })
  const saved = exampleCommand(directory, '--settle 400ms --recovery 1s --faults conflict -- node main.mjs')
  t.match(
    runInExample(saved.replace('--scenario steps', `--scenario '${directory}/saved'`)).stdout,
    /2-change.converge.yaml/,
  )
})
