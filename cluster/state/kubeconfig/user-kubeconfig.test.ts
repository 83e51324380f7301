import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t, { type Test } from 'tap'
import { parse } from 'yaml'
import { createNodeFiles } from '../../../lib/platform/node/files.ts'
import { writeClusterFile } from '../../definition/cluster-file.ts'
import { planCluster } from '../../definition/cluster-plan.ts'
import { fakeShell } from '../../host/testing/fakes.ts'
import { mergeContext, removeContext, userKubeconfigPath } from './user-kubeconfig.ts'

const files = createNodeFiles()
const theirs = `# mine
apiVersion: v1
kind: Config
current-context: skedia
clusters:
- name: skedia
  cluster:
    server: https://127.0.0.1:1
users:
- name: ada
  user: {}
contexts:
- name: skedia
  context:
    cluster: skedia
`

function setUp(t: Test) {
  const home = mkdtempSync(`${tmpdir()}/skedia-kubeconfig-`)
  t.teardown(() => rmSync(home, { recursive: true }))
  const dir = `${home}/cluster`
  files.makeDirectory(`${dir}/run`)
  const at = (basePort: number) => ({
    dir,
    cluster: planCluster({
      name: 'skedia',
      id: 'abcdef',
      token: 'secret',
      createdAt: '',
      skediaVersion: '',
      shape: { members: 1, apiservers: 1, nodes: 0, fakeNodes: 0 },
      basePort,
      runtime: { kind: 'fake' },
      networkIndex: undefined,
    }),
  })
  return { home, at, found: at(6443), path: `${home}/config` }
}

void t.test('the first context becomes the current one, and tracks port changes', async (t) => {
  const { at, found, path } = setUp(t)
  t.match(mergeContext(files, found, path), 'context skedia is the current one')
  mergeContext(files, at(7443), path)
  t.match(parse(files.readText(path)).clusters, { length: 1, 0: { cluster: { server: ':7443' } } })
  t.equal(files.stat(path)?.mode, 0o600)
})

void t.test("the user's entries, comments and symlinks survive adding and removing a context", async (t) => {
  const { home, found, path } = setUp(t)
  files.write(`${home}/real`, theirs)
  files.symlink('real', path)
  t.match(mergeContext(files, found, path), 'kubectl config use-context skedia-abcdef')
  t.equal(parse(files.readText(`${home}/real`)).contexts.length, 2)
  t.equal(removeContext(files, found, path), undefined)
  t.equal(files.readText(path), theirs)
})

void t.test('a kubeconfig in JSON stays JSON', async (t) => {
  const { found, path } = setUp(t)
  files.write(path, '{"kind":"Config","clusters":null}')
  mergeContext(files, found, path)
  t.match(JSON.parse(files.readText(path)), { clusters: [{ name: 'skedia' }] })
})

void t.test('a file that is not a kubeconfig is not modified', async (t) => {
  const { found, path } = setUp(t)
  for (const text of ['a: [', 'kind: Pod', 'clusters: 3', 'words']) {
    files.write(path, text)
    t.match(mergeContext(files, found, path), /^no context was added .* not (valid YAML|a kubeconfig)$/)
    t.equal(files.readText(path), text)
  }
})

void t.test("a cluster's own kubeconfig in KUBECONFIG is not mistaken for the user's", async (t) => {
  const { found } = setUp(t)
  writeClusterFile(files, found.dir, found.cluster)
  const pathWith = (KUBECONFIG: string) => userKubeconfigPath(fakeShell({ env: { KUBECONFIG } }), files)
  t.equal(pathWith(`${found.dir}/kubeconfig`), '/home/ada/.kube/config')
  t.equal(pathWith(`${found.dir}/kubeconfig:/home/ada/other`), '/home/ada/other')
})
