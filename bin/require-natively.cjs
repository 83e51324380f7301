/**
 * Loads an entry of the bundle for `require`. Jest replaces `require` and `process` with versions that cannot load an ES
 * module, so this uses Node's own. `import` and `require` therefore share one instance, and Jest's fake timers do not
 * reach it.
 */
const { runInThisContext } = require('node:vm')

const nativeRequire = runInThisContext('process').getBuiltinModule('node:module').createRequire(__filename)

module.exports = (entry) => nativeRequire(`../dist/bundle/cached-${entry}.js`)
