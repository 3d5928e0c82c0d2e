fn main() {
    cc::Build::new().file("../c/scale.c").file("../c/step.cpp").compile("scale");
}
