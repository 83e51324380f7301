import t from 'tap'
import ts from 'typescript'
import { findIdioms } from './idioms.ts'

const declarations = [
  "import type { Pod, Unsaved } from './lib/api/persisted.ts'",
  'declare const pods: { owner?: string; ports?: number[] }[]; let a = 1; let b = 2; declare const error: unknown',
  'declare const stored: Pod; declare const raw: Unsaved<Pod>; declare const found: Pod | undefined',
].join('; ')

const compressed = [
  'const [c, d] = [a, b]',
  'const [e, f] = [a, b] as const',
  'const [g, h] = [a, b].map(String)',
  ';[a, b] = [b, a]',
  'if (a) { b = 1 } else b = 2',
  'if (a) b = 1; else if (b) { b = 2 }',
  'Object(error).message',
  "t.test('a', options, () => {})",
  'fc.assert(property)',
  'stored.spec?.nodeName',
  'found?.spec?.nodeName',
  "stored.metadata.namespace ?? ''",
  '{ const { status } = stored; status?.phase }',
  'pods.flatMap((pod) => pod.owner ?? [])',
  'pods.flatMap((pod) => (pod.owner ? [pod] : []))',
  'pods.flatMap((pod) => (pod.owner ? [] : pod))',
  'pods.flatMap((pod) => { if (!pod.owner) return []; return [pod.owner] })',
]

const plain = [
  'await fc.assert(property)',
  'const [first, ...others] = [a, ...pods]',
  'const [one, two] = pods.map(String)',
  'if (a) { b = 1 } else if (b) { b = 2 } else { b = 3 }',
  'if (a) b = 1; else if (b) b = 2; else b = 3',
  'Object.keys(pods)',
  "t.test('a', { ...options }, () => {})",
  'raw.spec?.nodeName',
  "stored.spec.nodeName ?? ''",
  "found?.metadata.name ?? ''",
  '{ const { status } = found ?? {}; status?.phase }',
  'pods.flatMap((pod) => pod.ports ?? [])',
  'pods.flatMap((pod) => (pod.owner ? [pod, pod] : []))',
  'pods.flatMap((pod) => { const none = () => { return [] }; return [none] })',
]

t.test('each compressed idiom is found, and nothing that only resembles one', async (t) => {
  const lines = [declarations, ...compressed, ...plain]
  const file = ts.createSourceFile('sample.ts', lines.join('\n'), ts.ScriptTarget.ES2022, true)
  const options = { strict: true, lib: ['lib.es2023.d.ts'], types: [], allowImportingTsExtensions: true }
  const host = ts.createCompilerHost(options)
  const program = ts.createProgram(['sample.ts'], options, {
    ...host,
    getSourceFile: (path, version) => (path === 'sample.ts' ? file : host.getSourceFile(path, version)),
  })
  const found = findIdioms(file, program.getTypeChecker()).map(({ line }) => lines[line - 1])
  t.same(found, compressed)
})
