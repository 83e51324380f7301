import t from 'tap'
import { treePath } from '../host/tree-path.ts'
import { createNodeFiles } from './files.ts'

const files = createNodeFiles()

t.test('an id selects one entry of its directory', async (t) => {
  t.equal(treePath('/pods', 'a', '..data'), '/pods/a/..data')
  for (const id of ['', '.', '..', 'a/b', '../a']) t.throws(() => treePath('/pods', id), /refusing/)
  for (const path of ['', '/', '/pods/', '/pods/..']) t.throws(() => treePath(path), /refusing/)
  t.throws(() => treePath('', 'pods'), /refusing/)
})

t.test('only removeTree deletes the contents of a directory', async (t) => {
  const directory = t.testdir({ full: { file: '' }, empty: {}, link: t.fixture('symlink', 'full') })
  for (const name of ['empty', 'link', 'missing']) files.remove(`${directory}/${name}`)
  t.throws(() => files.remove(`${directory}/full`), { code: 'ENOTEMPTY' })
  t.throws(() => files.removeTree(directory, ''), /refusing/)
  t.same([files.list(directory), files.list(`${directory}/full`)], [['full'], ['file']])
  files.removeTree(directory, 'full')
  t.same(files.list(directory), [])
})
