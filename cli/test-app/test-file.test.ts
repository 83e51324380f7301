import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import t from 'tap'
import { fakeShell } from '../../cluster/host/testing/fakes.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { main } from '../main.ts'
import { readTestFile } from './test-file.ts'
import { testFileSchemaText } from './test-file-schema.ts'

const dir = mkdtempSync(`${tmpdir()}/skedia-file-`)
t.teardown(() => rmSync(dir, { recursive: true }))
for (const chart of ['web', 'valkey']) {
  mkdirSync(`${dir}/${chart}`)
  writeFileSync(`${dir}/${chart}/Chart.yaml`, '')
}
for (const name of ['valkey.tar', 'values.yaml', 'find-primary']) writeFileSync(`${dir}/${name}`, '')
writeFileSync(`${dir}/bad.yaml`, 'kind: Pod\n')

function read(content: string | Uint8Array) {
  writeFileSync(`${dir}/test.yaml`, content)
  return readTestFile(createNodeFiles(), `${dir}/test.yaml`)
}

const [web = '', database = '', faults = ''] = Array.from(
  readFileSync('docs/reference/test-app.md', 'utf8').matchAll(/```yaml\n(.*?)```/gs),
  ([, text]) => text,
)

t.test('the files of the manual and the examples are valid', async (t) => {
  t.match(read(web), {
    cluster: { nodes: 3, kubernetesVersion: /^1\.\d+$/ },
    client: { http: { url: 'http://web:8080' } },
  })
  const { plan, client } = read(database)
  t.ok(database.split('\n').length <= 25)
  t.match(plan, {
    repeat: 3,
    gapMs: 10_000,
    expect: { failedRequests: 'any', outageMs: 10_000, stepTimeMs: 180_000 },
  })
  t.same(
    plan.steps?.map(({ kind }) => kind),
    ['delete', 'restart', 'upgrade', 'drain'],
  )
  t.match(client, { files: [`${dir}/find-primary`], timeoutMs: 2_000 })
  t.match(read(`${web}primary: a\n${faults}`).plan.steps, [
    { kind: 'split', from: ['all'], durationMs: 40_000, expect: { outageMs: 45_000 } },
    { target: 'all' },
  ])
  for (const name of ['broken', 'fixed'])
    t.equal(
      readTestFile(createNodeFiles(), resolve(`examples/rollout/${name}.yaml`)).install.manifests.length,
      2,
    )
})

t.test('the way in which a file was saved makes no difference', async (t) => {
  const text = `${database}settled2: |\n  a\n  b\n`
    .replace(/^settled: .*\n/m, '')
    .replace('settled2', 'settled')
  const variants = {
    CRLF: text.replaceAll('\n', '\r\n'),
    CR: text.replaceAll('\n', '\r'),
    'a byte order mark': `\ufeff${text}`,
    'UTF-16': Buffer.from(`\ufeff${text}`, 'utf16le'),
    'document markers': `---\n${text}...\n`,
  }
  for (const [name, content] of Object.entries(variants)) t.same(read(content), read(text), name)
})

t.test('a mistake is refused with its line', async (t) => {
  const mistakes = {
    'step:\n  - delete: any': 'line 3: the file has no key step (did you mean steps?)',
    'steps:\n  - delete: any\n  - restart: web': 'line 5: steps[1].restart must be all, deployment/NAME',
    'steps:\n  - delete: primary':
      'line 4: steps[0].delete names the primary, so the file needs the key primary',
    'steps:\n  - delete: any\n    drain: any': 'line 5: a step does one thing',
    'steps:\n  - {delete: any, for: 3s}': 'line 4: steps[0].for does not apply to delete',
    'steps:\n  - upgrade: {manifests: bad.yaml}':
      'line 4: steps[0].upgrade.manifests: cannot read document 1',
    'steps: []': 'line 3: steps must be a list that is not empty',
    'expect:\n  lostWrites: 0\n  outage: 10':
      'line 5: expect.outage must be a duration such as 10s, or any, found 10',
    'repeat:': 'line 3: repeat must be a whole number from 1 to 100, but has no value',
    'cluster:\n  images:\n    - valkey.tar\n    - none.tar': `line 6: cluster.images names ${dir}/none.tar, which does not exist`,
    'cluster: {kubernetesVersion: 1.20}': 'line 3: cluster.kubernetesVersion must be 1.33 or',
    'pods: a=b=c': 'line 3: pods: ',
    'primary: {container: db}': 'line 3: primary needs either a command or a label',
    'client: {}': 'line 3: key "client" already set',
    'gap:\u00a03s': 'line 3 has a no-break space',
    'expect:\n\toutage: 1s': 'line 4: ',
  }
  for (const [text, message] of Object.entries(mistakes))
    t.throws(() => read(`${web}${text}\n`), { message }, text)
  const withClient = (client: string) => () => read(`install: {chart: web}\nclient: ${client}\n`)
  t.throws(withClient('{image: a, write: b}'), {
    message: 'line 2: client needs either http, or image, write and read',
  })
  t.throws(withClient('{image: a, write: b, read: c}'), {
    message: 'line 2: client.write must store the value in $VALUE',
  })
  t.throws(withClient("{http: 'http://localhost:80'}"), {
    message: 'line 2: client.http must name a Service',
  })
  t.throws(() => read(readFileSync('examples/rollout/web.yaml', 'utf8').split('---')[0] ?? ''), {
    message: 'line 2: this is a manifest',
  })
})

t.test('docs/reference/test-app.schema.json is up to date', async (t) => {
  t.same(
    JSON.parse(readFileSync('docs/reference/test-app.schema.json', 'utf8')),
    JSON.parse(testFileSchemaText()),
    'run: npm run generate:docs',
  )
})

t.test('the command says at once that a host cannot run real pods, also in its JUnit file', async (t) => {
  const args = ['test-app', resolve('examples/rollout/broken.yaml'), '--junit', `${dir}/junit.xml`]
  const shell = { ...fakeShell({ args }), platform: 'darwin arm64' }
  t.equal(await main(shell), 2)
  t.match(shell.err.join(''), /^✗ cannot run this test here — it needs real pods: real containers need Linux/)
  t.match(readFileSync(`${dir}/junit.xml`, 'utf8'), /errors="1".*<error message="cannot run this test here/s)
  const mistaken = fakeShell({ args: ['test-app', `${dir}/bad.yaml`] })
  t.equal(await main(mistaken), 64)
  t.match(mistaken.err.join(''), 'line 1: the file has no key kind')
})
