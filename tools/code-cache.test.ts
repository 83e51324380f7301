import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { Script } from 'node:vm'
import t from 'tap'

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

t.test('a cache is used, unless it is damaged or from another build', async (t) => {
  const main = (text: string) =>
    `import { a as b } from "./chunk.js";\nconst text = "${text}" + b;\nexport {\n  text\n};\n`
  const chunk = (text: string) => `const x = "${text}";\nexport {\n  x as a\n};\n`
  const directory = t.testdir({ 'main.js': main('one '), 'chunk.js': chunk('cached') })
  const program = `import { loadBundle } from '${loader}'
    process.stdout.write(loadBundle(${JSON.stringify(directory)}, 'test').text)`
  const run = () =>
    execFileSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' })
  t.equal(run(), 'one cached')
  // A real chunk would get another name too, and so change main.js.
  writeFileSync(`${directory}/chunk.js`, chunk('read'))
  t.equal(run(), 'one cached')

  const cache = `${directory}/${readdirSync(directory).find((name) => name.endsWith('.cache'))}`
  writeFileSync(cache, readFileSync(cache).fill(0, 300, 310))
  t.equal(run(), 'one read')

  writeFileSync(`${directory}/main.js`, main('two '))
  t.equal(run(), 'two read')
})
