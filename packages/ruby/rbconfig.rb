# The configuration of this Ruby. It has no settings for a compiler, because it cannot load extensions.
module RbConfig
  TOPDIR = '@prefix@'
  DESTDIR = ''
  major, minor, teeny = RUBY_VERSION.split('.')
  series = "#{major}.#{minor}.0"
  libraries = "#{TOPDIR}/lib/ruby"

  CONFIG = {
    MAJOR: major, MINOR: minor, TEENY: teeny, PATCHLEVEL: RUBY_PATCHLEVEL, RUBY_PROGRAM_VERSION: RUBY_VERSION,
    RUBY_API_VERSION: "#{major}.#{minor}", ruby_version: series, RUBY_BASE_NAME: 'ruby', RUBY_INSTALL_NAME: 'ruby',
    ruby_install_name: 'ruby', arch: RUBY_PLATFORM, sitearch: RUBY_PLATFORM, host: 'wasm32-unknown-wasi',
    host_cpu: 'wasm32', host_vendor: 'unknown', host_os: 'wasi', target_cpu: 'wasm32', target_os: 'wasi',
    DLEXT: 'so', SOEXT: 'so', EXEEXT: '', ENABLE_SHARED: 'no', PATH_SEPARATOR: ':', configure_args: '',
    UNICODE_VERSION: '15.0.0', UNICODE_EMOJI_VERSION: '15.0', prefix: TOPDIR, exec_prefix: TOPDIR,
    bindir: "#{TOPDIR}/bin", libdir: "#{TOPDIR}/lib", datadir: "#{TOPDIR}/share", mandir: "#{TOPDIR}/share/man",
    ridir: "#{TOPDIR}/share/ri", sysconfdir: '/etc', rubylibprefix: libraries, rubylibdir: "#{libraries}/#{series}",
    rubyarchdir: "#{libraries}/#{series}/#{RUBY_PLATFORM}", archdir: "#{libraries}/#{series}/#{RUBY_PLATFORM}",
    sitedir: "#{libraries}/site_ruby", sitelibdir: "#{libraries}/site_ruby/#{series}",
    vendordir: "#{libraries}/vendor_ruby", vendorlibdir: "#{libraries}/vendor_ruby/#{series}"
  }.to_h { |key, value| [key.to_s, value.to_s] }
  MAKEFILE_CONFIG = CONFIG.transform_values(&:dup)

  def self.expand(text, config = CONFIG) = text.replace(text.gsub(/\$[({](\w+)[)}]/) { config.fetch($1, $&) })
  def self.ruby = "#{CONFIG['bindir']}/ruby"
end
CROSS_COMPILING = nil
