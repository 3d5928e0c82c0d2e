# Copies the modules of each distribution to lib/, as MakeMaker would. The arguments are the omitted distributions.
my %omitted = map { $_ => 1 } @ARGV;

sub entries { opendir my $directory, $_[0] or die "$_[0]: $!"; sort grep !/^\./, readdir $directory }
sub files { map { -d "$_[0]/$_" ? files("$_[0]/$_") : "$_[0]/$_" } entries($_[0]) }

for my $root (map { my $top = $_; map "$top/$_", grep !$omitted{$_}, entries($top) } qw(cpan dist ext)) {
    for my $file (files($root)) {
        my $path = substr $file, length "$root/";
        next if $path =~ m{^(t|corpus|demo|inc|private|win32|CN|EBCDIC|JP|KR|Symbol|TW)/};
        next if $path !~ m{^lib/|\.pm$};
        open my $in, '<', $file or die "$file: $!";
        my $text = do { local $/; <$in> };
        $path = 'lib/' . ($text =~ /^\s*package\s+([\w:]+)/m ? $1 : die "$file has no package") =~ s{::}{/}gr . '.pm'
            if $path !~ m{^lib/};
        mkdir $` while $path =~ m{/}g;
        open my $out, '>', $path or die "$path: $!";
        print $out $text;
    }
}
