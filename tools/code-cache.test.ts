import { spawnSync } from 'node:child_process'
import { cpSync, readdirSync, readFileSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { Script } from 'node:vm'
import t, { type Test } from 'tap'

const loader = pathToFileURL('bin/code-cache.js').href

t.test(
  'every chunk of the command and the library becomes a script with the same lines and no import',
  async (t) => {
    const { toScript }: { toScript: (module: string) => string } = await import(loader)
    // Other entries, such as the sandbox's agent, run as modules.
    const chunks = new Set(['main.js', 'index.js', 'testing.js'])
    for (const name of chunks) {
      const imports = readFileSync(`dist/bundle/${name}`, 'utf8').matchAll(
        /(?:from |import[ (])"\.\/([^"]+\.js)"/g,
      )
      for (const [, other = ''] of imports) chunks.add(other)
    }
    const faulty = [...chunks].filter((name) => {
      const module = readFileSync(`dist/bundle/${name}`, 'utf8')
      const source = toScript(module)
      new Script(source, { filename: name }).runInThisContext()
      // Methods may be named `import`, and comments may mention it.
      const hasImport = /^(?! *(\*|\/\*|(static )?(async )?import\(.*\) \{$)).*[^.\w]import\(/m.test(source)
      return hasImport || source.split('\n').length !== module.split('\n').length + 1
    })
    t.ok(chunks.size > 100)
    t.same(faulty, [])
  },
)

const chunk = (text: string) => `const x = "${text}";\nexport {\n  x as a\n};\n`

function bundleIn(t: Test) {
  const main = 'import { a as text } from "./chunk.js";\nexport {\n  text\n};\n'
  const directory = t.testdir({ 'main.js': main, 'chunk.js': chunk('one') })
  const run = (statement = '') => {
    const program = `import { loadBundle } from '${loader}'
      process.stdout.write(loadBundle(${JSON.stringify(directory)}, 'test').text); ${statement}`
    return spawnSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' }).stdout
  }
  const caches = () =>
    readdirSync(directory)
      .filter((name) => name.endsWith('.cache'))
      .map((name) => `${directory}/${name}`)
  return { directory, run, caches }
}

t.test('a cache is used, unless it is damaged or its chunk was edited', async (t) => {
  const { directory, run, caches } = bundleIn(t)
  for (let count = 0; count < 4; count += 1) t.equal(run(), 'one')
  const [cache = ''] = caches()
  const learned = readFileSync(cache)
  utimesSync(cache, 0, 0)
  run()
  t.ok(statSync(cache).mtimeMs > 0, 'a use keeps it from being evicted')
  t.ok(readFileSync(cache).equals(learned), 'it is rewritten unless V8 accepts all of it')

  // V8 itself compares only the length of the source.
  writeFileSync(`${directory}/chunk.js`, chunk('two'))
  t.same([run(), run()], ['two', 'two'])
  writeFileSync(cache, readFileSync(cache).fill(0xff, 300, 310))
  t.equal(run(), 'two')
})

t.test('a copy of the bundle shows its own path in stack traces', async (t) => {
  const root = t.testdir({ first: { 'main.js': 'const { stack } = new Error();\nexport {\n  stack\n};\n' } })
  const stackIn = (name: string) => {
    const program = `import { loadBundle } from '${loader}'
      process.stdout.write(loadBundle(${JSON.stringify(`${root}/${name}`)}, 'test').stack)`
    return spawnSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' }).stdout
  }
  t.match(stackIn('first'), '/first/main.js')
  cpSync(`${root}/first`, `${root}/second`, { recursive: true })
  t.match(stackIn('second'), '/second/main.js')
})

t.test('caches are writable only by their owner, and their size is limited', async (t) => {
  const { directory, run, caches } = bundleIn(t)
  run('process.exit(64)')
  t.same(caches(), [], 'a mistyped command leaves none')
  writeFileSync(`${directory}/old.cache`, new Uint8Array(96 << 20), { mode: 0o600 })
  utimesSync(`${directory}/old.cache`, 0, 0)
  run('process.umask(0)')
  t.same(
    caches().map((path) => statSync(path).mode & 0o777),
    [0o644],
  )
})
