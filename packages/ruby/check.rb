require 'fileutils'
require 'minitest/autorun'

class Runtime < Minitest::Test
  def nest(depth, &block) = depth.zero? ? yield : [depth].each { return nest(depth - 1, &block) }

  def test_enumerators
    squares = Enumerator.produce(1, &:succ).lazy.map { _1 * _1 }
    assert_equal [1, 4, 9], Array.new(3) { squares.next }
  end

  def test_suspended_fibers_keep_their_objects
    fibers = Array.new(20) { |i| Fiber.new { nest(50) { (1..9).map { |n| Fiber.yield || "#{i}.#{n}" }.join(' ') } } }
    9.times { fibers.each(&:resume) && GC.start }
    assert_equal '7.1 7.2 7.3 7.4 7.5 7.6 7.7 7.8 7.9', fibers.map(&:resume)[7]
  end

  def test_numbers_are_frozen
    [rand + 1, 7**99].each { |number| assert_raises(FrozenError) { number.instance_variable_set(:@a, 1) } }
  end

  def test_exceptions_leak_no_stack
    count = 0
    (Integer('x') rescue count += 1) while count < 100_000
    assert_equal :done, nest(1000) { catch(:tag) { nest(1000) { GC.start || throw(:tag, :done) } } }
    assert_raises(IOError) { Fiber.new { nest(20) { raise IOError } }.resume }
  end

  def test_garbage_collector
    before = GC.count
    kept = (1..300_000).each_with_object({}) { |i, table| table[i % 1000] = [i.to_s * 5, i**5] }
    assert_operator GC.count, :>, before
    assert_equal ['299999' * 5, 299_999**5], kept[999]
  end

  def test_deep_recursion
    endless = ->(n) { endless.(n + 1) }
    assert_raises(SystemStackError) { endless.(0) }
    assert_raises(SystemStackError) { nest(-1) {} }
    assert_raises(SystemStackError) { Fiber.new { nest(-1) {} }.resume }
    assert_raises(SystemStackError) { (1..100_000).inject([]) { |inner, _| [inner] }.inspect }
  end

  def test_encodings
    assert_equal Encoding::UTF_8, Encoding.default_external
    assert_equal "\x93\xFA\x96\x7B".b, '日本'.encode('Shift_JIS').b
    Encoding.list.reject(&:dummy?).each { assert_equal 'A', 'A'.dup.force_encoding(_1).b }
  end

  def test_files_and_processes
    FileUtils.mkdir_p('a/b')
    assert_equal %w[a/ a/b/], Dir.glob('a/**/')
    assert_nil system('true')
    assert_raises(SystemCallError) { `true` }
  end

  def test_libraries
    gem 'json'
    %w[bigdecimal cgi coverage csv date digest/bubblebabble erb etc fcntl io/nonblock io/wait objspace pathname prism
       racc/parser rbconfig/sizeof rexml ripper stringio strscan tempfile zlib].each { require _1 }
    assert_equal '0.3', (BigDecimal('0.1') * 3).to_s('F')
    assert_equal '2024-02-29', (Date.parse('1 March 2024') - 1).iso8601
    assert_equal '&lt;2', ERB.new('<%= ERB::Util.h("<") %><%= 1 + 1 %>').result
    assert_equal 'text', Zlib.gunzip(Zlib.gzip('text'))
    assert_equal 'a' * 16_384, Zlib::Inflate.new.enum_for(:inflate, Zlib.deflate('a' * 99_999)).first
    assert_equal %w[1 + 2], Ripper.tokenize('1+2')
    assert_equal %w[9001 a999 8eb2], %i[MD5 SHA1 RMD160].map { Digest(_1).hexdigest('abc')[0, 4] }
    assert_equal [%w[a b,c]], Tempfile.create { |file| (file << 'a,"b,c"').flush && CSV.read(file.path) }
  end
end
