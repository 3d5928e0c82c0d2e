# Writes the specifications of the gems in the standard library, so that other gems can depend on them.
require 'rubygems'

# Some specifications ask Git for their files. The files are on the load path anyway.
def `(command) = ''
def IO.popen(*, **) = []

directory, *sources = ARGV
sources.each do |source|
  spec = Gem::Specification.load(source) or abort
  spec.files = spec.extensions = spec.executables = spec.extra_rdoc_files = []
  spec.date = RUBY_RELEASE_DATE
  File.write("#{directory}/#{spec.full_name}.gemspec", spec.to_ruby)
end
